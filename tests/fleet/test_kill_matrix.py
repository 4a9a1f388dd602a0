"""Kill a random process in each phase: nothing stays broken and no action runs twice.

The full matrix takes half an hour: `main.py lab drill --kill-matrix`.
"""

import os
import random

import pytest

from chaos.drill.kill_matrix import cell_line, cells_for, run_cells
from chaos.drill.kill_phases import KillPhase

pytestmark = [pytest.mark.fleet, pytest.mark.world, pytest.mark.timeout(1200)]


async def test_nothing_stays_broken_when_any_process_is_killed_in_any_phase(
    capsys: pytest.CaptureFixture[str],
) -> None:
    seed = int(os.environ.get("KILL_MATRIX_SEED", random.SystemRandom().randrange(1_000_000)))
    cells = cells_for(seed, sampled=True)[: len(KillPhase)]
    with capsys.disabled():
        print(f"\nkill matrix of {len(cells)} cells, KILL_MATRIX_SEED={seed}")  # noqa: T201

        records = await run_cells(cells, lambda line: print(line, flush=True))  # noqa: T201

    assert {record.moment for record in records} == {moment.name.lower() for moment in KillPhase}
    assert len({record.victim for record in records}) == len(cells)
    assert [cell_line(record) for record in records if record.failure] == []
    assert sum(record.repeated + record.orders_lost for record in records) == 0
