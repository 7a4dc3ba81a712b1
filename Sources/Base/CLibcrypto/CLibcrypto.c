#include "CLibcrypto.h"

#include <openssl/crypto.h>
#include <openssl/evp.h>
#include <openssl/hmac.h>

// The protocol fixes the algorithms, so the machine's openssl.cnf has nothing to choose, and a wheel's copy
// of the library could not load the modules that it names. Other threads may still encrypt during `exit`.
static bool initialize(void) {
    return OPENSSL_init_crypto(OPENSSL_INIT_NO_LOAD_CONFIG | OPENSSL_INIT_NO_ATEXIT, NULL) == 1;
}

bool isthmus_aead(
    bool is_chacha, bool encrypts, const void *key, const void *nonce, const void *associated,
    int associated_count, const void *input, int count, void *output) {
    EVP_CIPHER_CTX *context = initialize() ? EVP_CIPHER_CTX_new() : NULL;
    if (context == NULL) return false;
    const EVP_CIPHER *cipher = is_chacha ? EVP_chacha20_poly1305() : EVP_aes_256_gcm();
    char *tag = (encrypts ? (char *)output : (char *)input) + count;
    // Both are stream ciphers, so the last step writes nothing.
    unsigned char rest[EVP_MAX_BLOCK_LENGTH];
    int written;
    // An empty buffer may have no address, to which OpenSSL gives another meaning.
    bool succeeded = EVP_CipherInit_ex(context, cipher, NULL, key, nonce, encrypts) == 1
        && (associated_count == 0
            || EVP_CipherUpdate(context, NULL, &written, associated, associated_count) == 1)
        && (count == 0 || EVP_CipherUpdate(context, output, &written, input, count) == 1)
        && (encrypts || EVP_CIPHER_CTX_ctrl(context, EVP_CTRL_AEAD_SET_TAG, ISTHMUS_TAG_BYTES, tag) == 1)
        && EVP_CipherFinal_ex(context, rest, &written) == 1
        && (!encrypts || EVP_CIPHER_CTX_ctrl(context, EVP_CTRL_AEAD_GET_TAG, ISTHMUS_TAG_BYTES, tag) == 1);
    EVP_CIPHER_CTX_free(context);
    return succeeded;
}

bool isthmus_hmac_sha256(const void *key, int key_count, const void *input, size_t count, void *output) {
    return initialize() && HMAC(EVP_sha256(), key, key_count, input, count, output, NULL) != NULL;
}
