import tempfile
from pathlib import Path

import pytest


@pytest.fixture
def root():
    """Yield an empty directory that other users can enter, unlike ``tmp_path``."""
    with tempfile.TemporaryDirectory() as directory:
        Path(directory).chmod(0o755)
        yield Path(directory)
