// This target has no code. It depends on what ISTHMUS_BUILD_TARGETS names; see the end of Package.swift.
