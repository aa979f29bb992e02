package wire

// StatusAwaitsRestore is the exit status of a search that has found backups in the archive, or cannot read it.
const StatusAwaitsRestore = 75
