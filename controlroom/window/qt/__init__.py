"""The window's Qt widgets: a thin display layer. Content and geometry are computed outside it."""
