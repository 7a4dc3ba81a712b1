internal import NIOSSL

/// The TLS settings of the two ends of the control API.
enum ControlTLS {
    static func server(certificate: String, key: String) throws(ControlEndpointError) -> NIOSSLContext {
        do {
            return try context(
                .makeServerConfiguration(
                    certificateChain: NIOSSLCertificate.fromPEMFile(certificate).map { .certificate($0) },
                    privateKey: .privateKey(NIOSSLPrivateKey(file: key, format: .pem))))
        } catch {
            throw ControlEndpointError(
                "cannot use the certificate \(certificate) with the key \(key): \(error); give PEM files "
                    + "that belong together")
        }
    }

    /// - Parameter authority: a PEM file with the certificates to trust; nil: those of the system.
    static func client(authority: String?) throws -> NIOSSLContext {
        var configuration = TLSConfiguration.makeClientConfiguration()
        if let authority {
            do {
                configuration.trustRoots = .certificates(try NIOSSLCertificate.fromPEMFile(authority))
            } catch {
                throw ControlEndpointError(
                    "cannot read \(authority): \(error); give a PEM file of certificates to trust")
            }
        }
        return try context(configuration)
    }

    private static func context(_ configuration: TLSConfiguration) throws -> NIOSSLContext {
        var configuration = configuration
        configuration.minimumTLSVersion = .tlsv12
        configuration.applicationProtocols = ["grpc-exp", "h2"]
        return try NIOSSLContext(configuration: configuration)
    }
}
