"""How an agent reports changes, judges them and decides whether to blame one for an incident."""
