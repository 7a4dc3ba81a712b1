// The commands link libcrypto. A Swift package that depends on Isthmus loads it at its first large value
// over TCP instead: its build then needs no headers, and a Python in its process can bring a newer version.
// The declarations below are the same in OpenSSL 1.1 and 3.

#define _GNU_SOURCE
#include "CLibcrypto.h"

#include <dlfcn.h>
#include <pthread.h>
#include <stdint.h>

enum { INIT_NO_LOAD_CONFIG = 0x80, INIT_NO_ATEXIT = 0x80000, GET_TAG = 0x10, SET_TAG = 0x11, BLOCK_MAX = 32 };

static int (*OPENSSL_init_crypto)(uint64_t, const void *);
static const void *(*EVP_aes_256_gcm)(void);
static const void *(*EVP_chacha20_poly1305)(void);
static const void *(*EVP_sha256)(void);
static void *(*EVP_CIPHER_CTX_new)(void);
static void (*EVP_CIPHER_CTX_free)(void *);
static int (*EVP_CIPHER_CTX_ctrl)(void *, int, int, void *);
static int (*EVP_CipherInit_ex)(void *, const void *, void *, const void *, const void *, int);
static int (*EVP_CipherUpdate)(void *, void *, int *, const void *, int);
static int (*EVP_CipherFinal_ex)(void *, void *, int *);
static void *(*HMAC)(const void *, const void *, int, const void *, size_t, void *, unsigned *);

static bool is_loaded;

#define FIND(name) (name = dlsym(library, #name))

static bool find_all(void *library) {
    return FIND(OPENSSL_init_crypto) && FIND(EVP_aes_256_gcm) && FIND(EVP_chacha20_poly1305)
        && FIND(EVP_sha256) && FIND(EVP_CIPHER_CTX_new) && FIND(EVP_CIPHER_CTX_free)
        && FIND(EVP_CIPHER_CTX_ctrl) && FIND(EVP_CipherInit_ex) && FIND(EVP_CipherUpdate)
        && FIND(EVP_CipherFinal_ex) && FIND(HMAC);
}

static bool find_in(const char *name) {
    void *library = dlopen(name, RTLD_NOW | RTLD_LOCAL);
    return library != NULL && find_all(library);
}

/// Only the commands have this symbol, from `CLinkedLibcrypto`.
extern unsigned long (*const isthmus_owns_libcrypto)(void) __attribute__((weak));

// The protocol fixes the algorithms, so the machine's openssl.cnf has nothing to choose, and a wheel's copy
// of the library could not load the modules that it names. A user's program may rely on that file, though.
// Other threads may still encrypt during `exit`.
static void load(void) {
    uint64_t options = INIT_NO_ATEXIT | (&isthmus_owns_libcrypto ? INIT_NO_LOAD_CONFIG : 0);
    is_loaded = (find_all(RTLD_DEFAULT) || find_in("libcrypto.so.3") || find_in("libcrypto.so.1.1"))
        && OPENSSL_init_crypto(options, NULL) == 1;
}

bool isthmus_libcrypto_load(void) {
    static pthread_once_t once = PTHREAD_ONCE_INIT;
    pthread_once(&once, load);
    return is_loaded;
}

bool isthmus_aead(
    bool is_chacha, bool encrypts, const void *key, const void *nonce, const void *associated,
    int associated_count, const void *input, int count, void *output) {
    void *context = isthmus_libcrypto_load() ? EVP_CIPHER_CTX_new() : NULL;
    if (context == NULL) return false;
    const void *cipher = is_chacha ? EVP_chacha20_poly1305() : EVP_aes_256_gcm();
    char *tag = (encrypts ? (char *)output : (char *)input) + count;
    // Both are stream ciphers, so the last step writes nothing.
    unsigned char rest[BLOCK_MAX];
    int written;
    // An empty buffer may have no address, to which OpenSSL gives another meaning.
    bool succeeded = EVP_CipherInit_ex(context, cipher, NULL, key, nonce, encrypts) == 1
        && (associated_count == 0
            || EVP_CipherUpdate(context, NULL, &written, associated, associated_count) == 1)
        && (count == 0 || EVP_CipherUpdate(context, output, &written, input, count) == 1)
        && (encrypts || EVP_CIPHER_CTX_ctrl(context, SET_TAG, ISTHMUS_TAG_BYTES, tag) == 1)
        && EVP_CipherFinal_ex(context, rest, &written) == 1
        && (!encrypts || EVP_CIPHER_CTX_ctrl(context, GET_TAG, ISTHMUS_TAG_BYTES, tag) == 1);
    EVP_CIPHER_CTX_free(context);
    return succeeded;
}

bool isthmus_hmac_sha256(const void *key, int key_count, const void *input, size_t count, void *output) {
    return isthmus_libcrypto_load() && HMAC(EVP_sha256(), key, key_count, input, count, output, NULL) != NULL;
}
