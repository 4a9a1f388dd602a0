"""``main.py`` as a call, where its process is not the point: a new Python takes half a second."""

import io
import os
import subprocess
from contextlib import redirect_stderr, redirect_stdout
from unittest.mock import patch

import main


def run_main(*words: object) -> subprocess.CompletedProcess[str]:
    """What the command prints, and its exit code."""
    arguments, out, err = [str(it) for it in words], io.StringIO(), io.StringIO()
    # A command may set variables for those whom it starts.
    with patch.dict(os.environ), redirect_stdout(out), redirect_stderr(err):
        try:
            code = main.main(arguments)
        except SystemExit as ended:
            code = int(ended.code or 0)
    return subprocess.CompletedProcess(arguments, code, out.getvalue(), err.getvalue())
