"""A drill's fault does not appear in any process's arguments, environment or open files."""

import json
import subprocess
import sys
from pathlib import Path

ROOT = Path(__file__).resolve().parents[3]
PROGRAM = """
import argparse, json, sys
from pathlib import Path
sys.path.insert(0, {root!r})
from chaos.cli.hidden_arguments import add_descriptor_option, hide_arguments

parser = argparse.ArgumentParser()
parser.add_argument("command")
parser.add_argument("experiments", nargs="*")
parser.add_argument("--policy", action="append")
parser.add_argument("--seed", type=int, default=1)
parser.add_argument("--cap", type=float)
parser.add_argument("--all", action="store_true")
add_descriptor_option(parser)
args = parser.parse_args()
args.run = print
given = hide_arguments(args)
print(json.dumps({{
    "given": vars(given),
    "arguments": Path("/proc/self/cmdline").read_bytes().decode().split("\\0"),
    "environment": Path("/proc/self/environ").read_bytes().decode(errors="replace"),
    "files": [str(file.readlink()) for file in Path("/proc/self/fd").iterdir() if file.exists()],
    "stdin": sys.stdin.read(),
}}))
"""


def command_output(tmp_path: Path, *arguments: str) -> dict[str, object]:
    program = tmp_path / "program.py"
    program.write_text(PROGRAM.format(root=str(ROOT)))
    done = subprocess.run(
        [sys.executable, str(program), *arguments],
        input=b"still there", stdout=subprocess.PIPE, check=True, timeout=20,
    )  # fmt: skip
    output: dict[str, object] = json.loads(done.stdout)
    return output


def test_hidden_arguments_arrive_and_are_not_visible(tmp_path: Path) -> None:
    output = command_output(
        tmp_path, "drill", "kill-payments", "bad-deploy", "--policy", "swarm", "--policy", "off",
        "--seed", "41", "--cap", "7.5",
    )  # fmt: skip

    assert output["given"] == {
        "command": "drill",
        "experiments": ["kill-payments", "bad-deploy"],
        "policy": ["swarm", "off"],
        "seed": 41,
        "cap": 7.5,
        "all": False,
    }
    shown = f"{output['arguments']} {output['environment']} {output['files']}"
    assert "'drill', '--concealed'" in shown
    for secret in ("kill-payments", "bad-deploy", "--policy", "--seed", "--cap"):
        assert secret not in shown


def test_standard_input_remains_available(tmp_path: Path) -> None:
    assert command_output(tmp_path, "drill", "--all")["stdin"] == "still there"
