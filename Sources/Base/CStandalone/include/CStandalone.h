#pragma once

// What the executables need to run on other machines and in conda environments. Nothing imports this module:
// linking it is enough. See old_glibc.c and the folder `linker`.
