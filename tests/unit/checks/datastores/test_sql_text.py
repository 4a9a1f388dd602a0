"""Masking and summarising of SQL statements."""

import pytest

from engine.observe.checks.datastores.sql_text import mask_literals, summarise

POSTGRES = [
    (
        "SELECT * FROM t2 WHERE a = 'it''s secret' AND b = $1",
        "SELECT * FROM t2 WHERE a = ? AND b = $1",
    ),
    ("SELECT E'a\\'secret', 1.5e3, 0x1F, .5", "SELECT ?"),
    ("SELECT $a$ secret $$ secret $a$ FROM t", "SELECT ? FROM t"),
    ("SELECT /* a /* secret */ secret */ a -- secret\nFROM t", "SELECT a FROM t"),
    ('SELECT "it\'s" FROM t WHERE a IN (1, 2, 3)', 'SELECT "it\'s" FROM t WHERE a IN (?)'),
    ("SELECT '-- secret', '/* secret' FROM t", "SELECT ? FROM t"),
    ("SELECT 'a\\', 'secret'", "SELECT ?"),
    ("SELECT 'a\\' secret'", "SELECT ?"),
]
MYSQL = [
    ('SELECT `it\'s` FROM t WHERE a = "secret" # secret', "SELECT `it's` FROM t WHERE a = ?"),
    ("SELECT 'a\\' secret' FROM t", "SELECT ?"),
    ("SELECT a--1, x'5ec2e7' /* secret */", "SELECT a--?"),
]
CASES = [(*it, False) for it in POSTGRES] + [(*it, True) for it in MYSQL]


@pytest.mark.parametrize(("statement", "masked", "mysql"), CASES)
def test_literals_and_comments_are_masked(statement, masked, mysql):
    assert mask_literals(statement, mysql=mysql) == masked


@pytest.mark.parametrize(("statement", "masked", "mysql"), CASES)
def test_a_statement_that_the_server_has_cut_reveals_no_literal(statement, masked, mysql):
    for length in range(len(statement)):
        assert "sec" not in mask_literals(statement[:length], mysql=mysql)


@pytest.mark.parametrize(
    ("statement", "summary"),
    [
        ("begin; alter table if exists issues add note text;", "ALTER TABLE issues"),
        ('SELECT a FROM "public"."pages" WHERE b = ?', "SELECT FROM public.pages"),
        ("UPDATE `posts` SET a = ?", "UPDATE posts"),
        ("LOCK TABLES posts WRITE", "LOCK posts"),
        ("COMMIT", "COMMIT"),
        ("", ""),
    ],
)
def test_a_summary_has_the_verb_and_the_table(statement, summary):
    assert summarise(statement) == summary
