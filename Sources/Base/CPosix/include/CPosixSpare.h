#pragma once

#include <stdbool.h>
#include <stddef.h>

/// Whether this system lets the writer of a segment find out that nobody else holds it. Tests it once.
bool cposix_spare_is_supported(void);

/// Opens a segment again for reading, and locks that open file; -1 and errno otherwise. It fails for as long
/// as a descriptor or a mapping of the open file of an earlier claim exists, in any process or socket.
int cposix_spare_claim(int descriptor);

/// Seals a filled memory file, so that only the returned mapping can change it. NULL on failure, and the file
/// is then not sealed. A forked child inherits neither the mapping nor the descriptor.
void *cposix_spare_keep(int descriptor, size_t count);

/// Unmaps it. The caller still has to close the descriptor.
void cposix_spare_drop(int descriptor, void *memory, size_t count);

/// Copies bytes into such a mapping. The huge pages whose end it writes do not stay resident.
void cposix_spare_write(void *memory, const void *bytes, size_t count, size_t position);

/// Takes the pages of such a mapping out of the resident memory of the process. They keep their content.
/// The small pages behind the last huge one stay, because mapping them takes as long as copying several MB.
void cposix_spare_release(void *memory, size_t count);
