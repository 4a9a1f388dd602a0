"""Truncating a long line keeps the error and its location, and gives similar lines the same result."""

import pytest
from hypothesis import given
from hypothesis import strategies as st

from engine.core.truncate import truncate_log_line, truncate_middle
from engine.observe.telemetry.logs import MAX_TEMPLATE_CHARACTERS, mask_failure

NGINX = "2026/12/22 03:00:11 [error] 123#123: *45 "
PHP = (
    "PHP Fatal error:  Uncaught Error: Call to undefined function fees() in "
    "/var/www/html/wp-content/plugins/checkout-fees/checkout-fees.php:12"
)
WHILE = (
    ' while reading response header from upstream, client: 10.0.0.7, server: _, request: "GET / '
    'HTTP/1.1", upstream: "fastcgi://unix:/run/php.sock:", host: "shop.example"'
)


JAVA = (
    "[http-nio-8080-exec-3] ERROR o.a.c.c.C.[.[.[/].[shop] - Servlet.service() for servlet [shop] in "
    "context with path [] threw exception [Request processing failed: org.springframework.dao."
    "DataAccessResourceFailureException: no connection] with root cause"
)


@pytest.mark.parametrize("line", [PHP, f'{NGINX}FastCGI sent in stderr: "PHP message: {PHP}'])
def test_a_plugins_file_name_is_kept_whichever_program_forwards_its_error(line: str) -> None:
    whole = f'{line}"{WHILE}' if line.startswith(NGINX) else line

    for text in (line, whole):
        assert mask_failure(text) == (
            "PHP Fatal error: Uncaught Error: Call to undefined function fees() in "
            "checkout-fees.php:<number>"
        )


@pytest.mark.parametrize(
    ("line", "parts"),
    [
        (
            f"{NGINX}upstream timed out (110: Connection timed out){WHILE}",
            ["upstream timed out (<number>: Connection timed out) while reading response"],
        ),
        (
            JAVA,
            ["ERROR", "DataAccessResourceFailureException: no connection"],
        ),
        (
            f"ERROR could not save what somebody ordered {'a while ' * 20}ago (orders.py:112)",
            ["could not save what somebody ordered", "(orders.py:<number>)"],
        ),
    ],
)
def test_the_exception_the_file_and_the_reason_survive_truncation(
    line: str, parts: list[str]
) -> None:
    template = mask_failure(line)

    assert all(part in template for part in parts), template
    assert len(template) <= MAX_TEMPLATE_CHARACTERS


def test_lines_of_one_kind_stay_one_template() -> None:
    lines = {
        f"2026/12/22 03:{at}:11 [error] {at}#7: *{at * 99} upstream timed out (110: Connection timed "
        f"out){WHILE.replace('GET /', f'GET /page-{at}')}"
        for at in range(10, 40)
    }

    assert len({mask_failure(line) for line in lines}) == 1


def test_a_path_requested_by_a_visitor_is_not_kept_as_a_file_name() -> None:
    assert "restart" not in mask_failure("no route for GET /restart-payments-now.php:1 here")


@given(st.text(max_size=600), st.integers(1, 200))
def test_the_result_never_exceeds_the_limit(text: str, most: int) -> None:
    assert len(truncate_log_line(text, most)) <= most or most < 10
    assert len(truncate_middle(text, most)) <= most


def test_a_long_reason_keeps_both_ends() -> None:
    reason = f"supervisorctl restart orders: {'x' * 500} ERROR (spawn error)"

    short = truncate_middle(reason, 120)

    assert short.startswith("supervisorctl restart orders: ")
    assert short.endswith("ERROR (spawn error)")
