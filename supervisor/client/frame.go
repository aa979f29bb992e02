package client

import (
	"encoding/binary"
	"fmt"
	"io"
)

// Frame is one message on a connection upgraded to ExecProtocol. It is encoded as a one-byte kind, a four-byte length
// and the data.
type Frame struct {
	Kind FrameKind
	Data []byte
}

// FrameKind identifies the contents of a frame.
type FrameKind byte

// Frame kinds. The client sends the first three, and the daemon sends the rest. The last frame is an exit or an error.
const (
	FrameStdin    FrameKind = 1
	FrameStdinEnd FrameKind = 2
	FrameResize   FrameKind = 3 // rows and columns, two bytes each
	FrameStdout   FrameKind = 4
	FrameStderr   FrameKind = 5
	FrameExit     FrameKind = 6 // an ExecResult
	FrameError    FrameKind = 7 // same format as the body of an error response
)

// MaxFrame is the maximum size of a frame's data.
const MaxFrame = 64 << 10

const frameHead = 5

// ReadFrame reads one frame. It returns io.EOF if there are no more, and io.ErrUnexpectedEOF for a truncated frame.
func ReadFrame(r io.Reader) (Frame, error) {
	var head [frameHead]byte
	if _, err := io.ReadFull(r, head[:]); err != nil {
		return Frame{}, err
	}

	f := Frame{Kind: FrameKind(head[0])}
	n := binary.BigEndian.Uint32(head[1:])
	if f.Kind < FrameStdin || f.Kind > FrameError {
		return f, fmt.Errorf("unknown frame kind %d", f.Kind)
	}
	if n > MaxFrame {
		return f, fmt.Errorf("frame of %d bytes exceeds the limit of %d", n, MaxFrame)
	}

	f.Data = make([]byte, n)
	if _, err := io.ReadFull(r, f.Data); err != nil {
		if err == io.EOF {
			err = io.ErrUnexpectedEOF
		}
		return f, err
	}
	return f, nil
}

// WriteFrame writes one frame, in one write.
func WriteFrame(w io.Writer, f Frame) error {
	if len(f.Data) > MaxFrame {
		return fmt.Errorf("frame of %d bytes exceeds the limit of %d", len(f.Data), MaxFrame)
	}
	b := make([]byte, frameHead, frameHead+len(f.Data))
	b[0] = byte(f.Kind)
	binary.BigEndian.PutUint32(b[1:], uint32(len(f.Data)))
	_, err := w.Write(append(b, f.Data...))
	return err
}

func resizeFrame(rows, cols uint16) Frame {
	b := binary.BigEndian.AppendUint16(nil, rows)
	return Frame{FrameResize, binary.BigEndian.AppendUint16(b, cols)}
}

// Size decodes a resize frame.
func (f Frame) Size() (rows, cols uint16, ok bool) {
	if f.Kind != FrameResize || len(f.Data) != 4 {
		return 0, 0, false
	}
	return binary.BigEndian.Uint16(f.Data), binary.BigEndian.Uint16(f.Data[2:]), true
}
