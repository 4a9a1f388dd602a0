"""The scene of the 3D window: geometry computed with numpy, and the VTK objects that display it.

``model.Scene`` turns states and trace messages into a ``Frame`` of buffers, as a pure function of
the render time. ``build.Stage`` displays such a frame on any ``vtkRenderer``.
"""
