"""Programs that supervisord manages."""
