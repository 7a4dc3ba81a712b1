#pragma once

/// A file of the dashboard's page. Both strings are static and end with a zero.
typedef struct {
    const char *_Nonnull path;
    const unsigned char *_Nonnull text;
} isthmus_page_file;

long isthmus_page_file_count(void);
isthmus_page_file isthmus_page_file_at(long index);
