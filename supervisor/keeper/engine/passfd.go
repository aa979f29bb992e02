package engine

import (
	"net"

	"golang.org/x/sys/unix"
)

// maxFiles bounds the descriptors that may come with one request.
const maxFiles = 3

// fileReader reads a connection and keeps the descriptors that come along with the bytes.
type fileReader struct {
	conn  *net.UnixConn
	oob   [64]byte
	files []int
}

// Read implements io.Reader.
func (r *fileReader) Read(b []byte) (int, error) {
	n, oobn, _, _, err := r.conn.ReadMsgUnix(b, r.oob[:]) // close-on-exec, by package net
	if n < 0 {                                            // after a timeout
		n = 0
	}
	if oobn <= 0 {
		return n, err
	}

	msgs, perr := unix.ParseSocketControlMessage(r.oob[:oobn])
	if perr != nil {
		return n, perr
	}
	for i := range msgs {
		fds, perr := unix.ParseUnixRights(&msgs[i])
		if perr != nil {
			continue // another kind of control message
		}
		r.files = append(r.files, fds...)
	}
	if len(r.files) > maxFiles {
		r.drop()
	}
	return n, err
}

// take returns the descriptors received; the caller closes them.
func (r *fileReader) take() []int {
	files := r.files
	r.files = nil
	return files
}

// drop closes the descriptors that were not taken.
func (r *fileReader) drop() { closeFDs(r.take()) }

func closeFDs(fds []int) {
	for _, fd := range fds {
		unix.Close(fd)
	}
}
