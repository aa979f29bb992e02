package render

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/moby/sys/user"
	"golang.org/x/sys/unix"

	"supd/supervisor/agent/failure"
	"supd/supervisor/core/template"
	"supd/supervisor/node/images"
	"supd/supervisor/spec"
	"supd/supervisor/sys/xslices"
)

// maxImageFile bounds what is read of an image's passwd and group files.
const maxImageFile = 4 << 20

// imageFS reads the files of an unpacked image. It resolves all symbolic links inside the image.
type imageFS struct {
	// name is for messages, and dir is the image's directory in ImagesDir.
	name, dir string
}

func (im imageFS) root() string { return filepath.Join(im.dir, images.RootDir) }

func (im imageFS) open(path string, flags uint64) (*os.File, error) {
	root, err := os.Open(im.root())
	if err != nil {
		return nil, fmt.Errorf("image %s is not on this node: %v", im.name, err) // not fs.ErrNotExist, which would describe the path
	}
	defer root.Close()

	how := unix.OpenHow{Flags: flags | unix.O_CLOEXEC, Resolve: unix.RESOLVE_IN_ROOT | unix.RESOLVE_NO_MAGICLINKS}
	for try := 0; ; try++ {
		fd, err := unix.Openat2(int(root.Fd()), path, &how)
		switch {
		case err == nil:
			return os.NewFile(uintptr(fd), path), nil
		case errors.Is(err, unix.EAGAIN) && try < 100, errors.Is(err, unix.EINTR): // something on the host was renamed meanwhile
			continue
		}
		return nil, &fs.PathError{Op: "open", Path: path, Err: err}
	}
}

func (im imageFS) stat(path string) (fs.FileInfo, error) {
	file, err := im.open(path, unix.O_PATH)
	if err != nil {
		return nil, err
	}
	defer file.Close()
	return file.Stat()
}

// readOptional returns the content of a regular file, or nothing if there is no such file.
func (im imageFS) readOptional(path string) ([]byte, error) {
	if info, err := im.stat(path); errors.Is(err, fs.ErrNotExist) || (err == nil && !info.Mode().IsRegular()) {
		return nil, nil
	}
	file, err := im.open(path, unix.O_RDONLY)
	if err != nil {
		return nil, err
	}
	defer file.Close()
	return io.ReadAll(io.LimitReader(file, maxImageFile))
}

// environment returns the image's ENV. It is empty for the host.
func (im imageFS) environment() (env []template.Var, err error) {
	if im.dir == "" {
		return nil, nil
	}
	var pairs []string
	text, err := os.ReadFile(filepath.Join(im.dir, images.EnvFile))
	if err == nil {
		err = json.Unmarshal(text, &pairs)
	}
	if err != nil {
		return nil, failure.Newf(spec.ReasonCannotStart, "cannot read the environment of image %s: %v", im.name, err)
	}

	for _, pair := range pairs {
		if name, value, ok := strings.Cut(pair, "="); ok && name != "" {
			env = append(env, template.Var{Name: name, Value: value})
		}
	}
	return env, nil
}

// account resolves a user and groups as a container runtime does. "" is root, and an unknown user ID gets group 0.
func (im imageFS) account(userName, groupName string, more []string) (Account, error) {
	passwd, passwdErr := im.readOptional("/etc/passwd")
	groups, groupErr := im.readOptional("/etc/group")
	if err := cmp.Or(passwdErr, groupErr); err != nil {
		return Account{}, failure.Newf(spec.ReasonCannotStart, "cannot read the users of image %s: %v", im.name, err)
	}

	userName = cmp.Or(userName, "0")
	if userName == "root" { // an image without a passwd file has this user too
		userName = "0"
	}
	found, err := user.GetExecUser(userName, &user.ExecUser{Home: "/"}, bytes.NewReader(passwd), bytes.NewReader(groups))
	if err != nil {
		return Account{}, failure.Newf(spec.ReasonCannotStart, "there is no user %.60q in image %s. Specify one of its users, or a numeric ID", userName, im.name)
	}

	acc := Account{Set: true, UID: uint32(found.Uid), GID: uint32(found.Gid), Name: userName, Home: cmp.Or(found.Home, "/")}
	if entries, _ := user.ParsePasswdFilter(bytes.NewReader(passwd), func(u user.User) bool { return u.Uid == found.Uid }); len(entries) > 0 {
		acc.Name = entries[0].Name // GetExecUser has reported any error
	}
	acc.Groups = xslices.Map(found.Sgids, func(id int) uint32 { return uint32(id) })

	for i, name := range append([]string{groupName}, more...) {
		if name == "" {
			continue
		}
		ids, err := user.GetAdditionalGroups([]string{name}, bytes.NewReader(groups))
		if err != nil || len(ids) == 0 {
			return Account{}, failure.Newf(spec.ReasonCannotStart, "there is no group %.60q in image %s. Specify one of its groups, or a numeric ID", name, im.name)
		}
		if i == 0 {
			acc.GID = uint32(ids[0])
		} else {
			acc.Groups = append(acc.Groups, uint32(ids[0]))
		}
	}
	return acc, nil
}
