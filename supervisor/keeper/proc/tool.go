package proc

import (
	"os"
	"strconv"
	"strings"
)

// ToolFD is the descriptor under which every process of a tool inherits the tool's mark, an empty memory file whose name
// identifies the tool. The tool's locks follow it. They are not LockFD, or the tool would pass for a member's process.
const ToolFD = 733

// ToolProcesses finds the live processes whose mark begins with prefix. Processes of other users are seen by root only.
func ToolProcesses(prefix string) ([]Stat, error) {
	return matching(func(pid int) bool {
		at, err := os.Readlink(descriptorPath(pid, ToolFD))
		return err == nil && strings.HasPrefix(at, "/memfd:"+prefix)
	})
}

// ToolLockHolders finds the live processes that inherited the lock as part of a tool.
func ToolLockHolders(path string) ([]Stat, error) {
	lock, err := FileIDAt(path)
	if err != nil {
		return nil, err
	}
	return matching(func(pid int) bool {
		for fd := ToolFD; ; fd++ {
			if id, err := FileIDAt(descriptorPath(pid, fd)); err != nil || id == lock {
				return err == nil
			}
		}
	})
}

func descriptorPath(pid, fd int) string {
	return "/proc/" + strconv.Itoa(pid) + "/fd/" + strconv.Itoa(fd)
}
