package disk

import "syscall"

// direct is the flag that makes a file bypass the page cache.
const direct = syscall.O_DIRECT
