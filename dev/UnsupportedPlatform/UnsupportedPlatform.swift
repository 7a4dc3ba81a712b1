// On other systems than Linux, each library of Package.swift is this one target.

#error("Isthmus needs Linux: build in a container, or depend on it with .when(platforms: [.linux])")
