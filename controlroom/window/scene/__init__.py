"""The scene of the 3D window: geometry computed with numpy, and the VTK objects that display it.

``model.SceneModel`` turns the engine's states and consensus messages into the geometry of a frame,
as a pure function of the render time. ``vtk_actors.SceneActors`` displays that geometry on any
``vtkRenderer``.
"""
