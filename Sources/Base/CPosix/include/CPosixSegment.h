#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <sys/types.h>

/// A file in memory with these bytes, closed on exec; -1 and errno otherwise. Fails with EMFILE if the
/// process uses more than one in `descriptor_share` of the descriptors that it may have.
int cposix_segment_create(const void *bytes, size_t count, int descriptor_share);

/// Its first step, for a caller that writes the bytes itself.
int cposix_segment_open(size_t count, int descriptor_share);

/// Makes either of them a segment that nobody can change.
int cposix_segment_seal(int descriptor);

/// Writes bytes to a part of a memory file that has not been written yet; -1 and errno otherwise. If the file
/// already has its final size, it gets huge pages, which are filled, mapped and freed several times faster.
int cposix_segment_write(int descriptor, const void *bytes, size_t count, size_t position);

/// Maps a new segment, so that writes reach it. It cannot be sealed before it is unmapped. NULL on failure.
void *cposix_segment_map_shared(int descriptor, size_t count);

/// The same for a value that arrives bit by bit, and gets its memory likewise. NULL on failure.
struct cposix_arrival *cposix_arrival_begin(int descriptor, size_t count);

/// Where the bytes from `start` to `end` belong. `start` never falls. NULL if there is no memory for them.
void *cposix_arrival_room(struct cposix_arrival *arrival, size_t start, size_t end);

void cposix_arrival_end(struct cposix_arrival *arrival);

/// Whether the process uses at most one in `share` of its descriptors, with this new one.
bool cposix_descriptor_is_spare(int descriptor, int share);

/// Whether nobody can change the size of the file, and nobody but its writer the content.
bool cposix_segment_is_sealed(int descriptor);

/// Whether the writer of a segment may fill it again when nobody holds it.
bool cposix_segment_is_reusable(int descriptor);

/// Closes a descriptor in another thread, if one can be started.
void cposix_close_aside(int descriptor);

/// Maps a file with copy on write; NULL and errno otherwise.
void *cposix_segment_map(int descriptor, size_t count);

/// Undoes all writes to a mapping of `cposix_segment_map`. Returns false if that is impossible.
/// `faults` is kept from one call to the next, and is 0 at first.
bool cposix_segment_revert(void *start, size_t count, long *faults);

/// Like send(2), and passes a descriptor with the first byte. Never raises SIGPIPE.
ssize_t cposix_send_descriptor(int socket, const void *bytes, size_t count, int descriptor);

enum { CPOSIX_NO_DESCRIPTOR = -1, CPOSIX_DROPPED_DESCRIPTOR = -2 };

/// Like recv(2). Writes the descriptor that came with the bytes, or one of the constants above. The system
/// ends a read after bytes with a descriptor, so there is at most one.
ssize_t cposix_receive_descriptor(int socket, void *bytes, size_t count, int flags, int *descriptor);
