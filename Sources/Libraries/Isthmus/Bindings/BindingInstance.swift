import Wire

extension PythonBinding {
    private struct Instance: Encodable, NeutralRepresentable {
        let object: PythonObject

        func neutralValue(_ dependencies: NeutralDependencies) -> NeutralValue {
            PythonPlaceholder.encode(.instance(object), dependencies)
        }
    }

    /// Writes an instance of a bound class as an argument.
    public static func encode(instance object: PythonObject, to encoder: any Encoder) throws {
        var container = encoder.singleValueContainer()
        try container.encode(Instance(object: object))
    }
}
