// The calls that Isthmus makes to OpenSSL's libcrypto. This header names none of OpenSSL's types, because
// NIOSSL's BoringSSL defines the same names differently, and one program imports both.
#pragma once

#include <stdbool.h>
#include <stddef.h>

enum { ISTHMUS_KEY_BYTES = 32, ISTHMUS_NONCE_BYTES = 12, ISTHMUS_TAG_BYTES = 16, ISTHMUS_MAC_BYTES = 32 };

/// Returns false if the machine has no libcrypto. All other calls fail then.
bool isthmus_libcrypto_load(void);

/// Encrypts or decrypts `count` bytes with AES-256-GCM or ChaCha20-Poly1305. The tag follows the encrypted
/// bytes, and is not part of `count`. After a failure, the content of `output` must not be used.
bool isthmus_aead(
    bool is_chacha, bool encrypts, const void *key, const void *nonce, const void *associated,
    int associated_count, const void *input, int count, void *output);

bool isthmus_hmac_sha256(const void *key, int key_count, const void *input, size_t count, void *output);
