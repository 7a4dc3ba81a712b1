#pragma once

// This module has nothing to import: CEmbedded.c is called by the C runtime. Its resources are the Python
// packages. As those of a Swift module, they would link all of Foundation into each program.
