"""The scores of ``inspect`` on the exercises."""

import json
import re

from lab.exercises.catalogue import FLEET, Exercise, load_exercises
from lab.exercises.scoring import Reports, Score, score

EXERCISE = Exercise("two-faults", "", "", (r"app\.conf", "port 80"))


def report(*findings):
    rows = [{"check": it, "severity": severity, "summary": it} for severity, it in findings]
    return json.dumps({"findings": rows}).encode()


def test_the_added_problems_must_name_every_object():
    both = report(("critical", "app.conf is missing"), ("warning", "A rule drops port 80"))
    assert score(EXERCISE, Reports(report(), both)) == Score(True, True, True, False)
    one = report(("warning", "app.conf is missing"), ("info", "nginx listens on port 80"))
    assert score(EXERCISE, Reports(report(), one)) == Score(True, False, False, False)


def test_a_problem_of_the_healthy_server_explains_nothing_and_is_a_false_alarm():
    always = report(("critical", "app.conf names port 80"))
    assert score(EXERCISE, Reports(always, always)) == Score(False, False, False, True)


def test_each_exercise_has_a_script_and_patterns_that_need_some_text():
    exercises = load_exercises()
    scripts = sorted(it.stem for it in (FLEET.directory / "servers").iterdir())
    assert sorted(it.name for it in exercises) == scripts
    assert not [it for each in exercises for it in each.explained_by if re.search(it, "")]
