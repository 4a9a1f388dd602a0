"""The scenario file of a soak test can be read in the encodings that editors use."""

from argparse import ArgumentParser

import pytest

from engine.config.loader import EngineSettings
from lab.cli.soak import _load_scenarios, add_arguments
from tests.cluster_harness import MANIFEST


@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig", "utf-16"])
def test_the_file_is_read_in_any_usual_encoding(tmp_path, encoding):
    file = tmp_path / "day.toml"
    file.write_text("after_s = 7\r\n", encoding=encoding)
    parser = ArgumentParser()
    add_arguments(parser)

    day, _ = _load_scenarios(parser.parse_args([str(file)]), MANIFEST, EngineSettings("fleet.toml"))

    assert day.after_s == 7
