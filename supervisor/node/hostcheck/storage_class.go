package hostcheck

import "supd/supervisor/spec"

// JudgeStorageClass returns the finding for a class. trouble says why the node cannot use it, or is "".
func JudgeStorageClass(name, dir, trouble string) Finding {
	if trouble != "" {
		return found(StorageClass, Error, "Class %s cannot be used: %s", name, trouble).fixedBy("findmnt --target " + spec.ShellWord(dir))
	}
	return found(StorageClass, OK, "Class %s is at %s.", name, dir)
}
