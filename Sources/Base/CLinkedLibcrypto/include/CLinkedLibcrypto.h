// No Swift code imports this module. A program depends on it to be linked with libcrypto.
#pragma once
