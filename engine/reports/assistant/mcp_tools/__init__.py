"""The tools with which a language model investigates an incident, over MCP or in the built-in loop.

Start reading at ``toolbox``. ``investigation`` and ``definitions`` define the tools, ``sources``
and ``backend`` read their data, and ``results`` redacts and limits what a model receives.
"""
