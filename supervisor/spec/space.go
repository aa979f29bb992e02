package spec

// DiskReserve returns the bytes that supd's copies leave free on a disk of the given size. A disk with less is nearly full.
func DiskReserve(size int64) int64 { return min(size/20, 2<<30) }

// NotEnoughSpace begins the message of a database's copy that waits for disk space.
const NotEnoughSpace = "not enough disk space"
