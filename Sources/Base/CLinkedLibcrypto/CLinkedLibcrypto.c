#include <openssl/crypto.h>

// The reference keeps a linker from dropping the library, which a wheel would then lack.
unsigned long (*const isthmus_owns_libcrypto)(void) = OpenSSL_version_num;
