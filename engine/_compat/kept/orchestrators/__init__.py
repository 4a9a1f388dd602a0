"""What one module had that a folder of ``engine.platforms`` has in several."""
