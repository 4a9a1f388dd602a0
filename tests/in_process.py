"""A helper that runs ``main.py`` in-process, because starting Python takes half a second."""

import io
import os
import subprocess
from contextlib import redirect_stderr, redirect_stdout
from unittest.mock import patch

import main


def run_main(*words: object) -> subprocess.CompletedProcess[str]:
    """Run a command and return its output and exit code."""
    arguments, out, err = [str(it) for it in words], io.StringIO(), io.StringIO()
    # A command may set environment variables for its child processes.
    with patch.dict(os.environ), redirect_stdout(out), redirect_stderr(err):
        try:
            code = main.main(arguments)
        except SystemExit as ended:
            code = int(ended.code or 0)
    return subprocess.CompletedProcess(arguments, code, out.getvalue(), err.getvalue())
