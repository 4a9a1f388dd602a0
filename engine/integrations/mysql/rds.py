"""The procedures that end sessions of MySQL on Amazon RDS. No I/O."""

RDS_PROCEDURES = ("rds_kill", "rds_kill_query")


def rds_signal_statement(account: str) -> str:
    """Return the statements that let an account end sessions of MySQL on Amazon RDS."""
    return " ".join(f"GRANT EXECUTE ON PROCEDURE mysql.{it} TO {account};" for it in RDS_PROCEDURES)
