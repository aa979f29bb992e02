package benchtest

import (
	"encoding/binary"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"testing"
)

// pause is machine code that waits forever.
var pause = []byte{
	0xb8, 34, 0, 0, 0, // mov eax, SYS_pause
	0x0f, 0x05, // syscall
	0xeb, 0xf7, // jmp to pause
}

// Waiter returns the path of a program that only waits, so that a benchmark measures the supervisor and not a program's
// start.
func Waiter(tb testing.TB) string { return program(tb, pause) }

// Writer is a Waiter that first writes one byte to standard output.
func Writer(tb testing.TB) string {
	return program(tb, slices.Concat([]byte{
		0xb8, 1, 0, 0, 0, // mov eax, SYS_write
		0xbf, 1, 0, 0, 0, // mov edi, 1
		0x48, 0x8d, 0x35, 16, 0, 0, 0, // lea rsi, [rip+16]
		0xba, 1, 0, 0, 0, // mov edx, 1
		0x0f, 0x05, // syscall
	}, pause, []byte("x")))
}

// Caller is a Waiter that first connects to a unix socket, whose listener can ask the kernel for its pid.
func Caller(tb testing.TB, socket string) string {
	return program(tb, slices.Concat([]byte{
		0xb8, 41, 0, 0, 0, // mov eax, SYS_socket
		0xbf, 1, 0, 0, 0, // mov edi, AF_UNIX
		0xbe, 1, 0, 0, 0, // mov esi, SOCK_STREAM
		0x31, 0xd2, // xor edx, edx
		0x0f, 0x05, // syscall
		0x89, 0xc7, // mov edi, eax
		0xb8, 42, 0, 0, 0, // mov eax, SYS_connect
		0x48, 0x8d, 0x35, 16, 0, 0, 0, // lea rsi, [rip+16]
		0xba, byte(2 + len(socket)), 0, 0, 0, // mov edx, the address's length
		0x0f, 0x05, // syscall
	}, pause, []byte{1, 0}, []byte(socket)))
}

// program writes an ELF file that has only code.
func program(tb testing.TB, code []byte) string {
	tb.Helper()
	if runtime.GOARCH != "amd64" {
		tb.Skip("NOT measured: the program is in amd64's instructions")
	}

	const base, head = 0x400000, 64 + 56
	le := binary.LittleEndian
	b := append([]byte{0x7f, 'E', 'L', 'F', 2, 1, 1}, make([]byte, 9)...)
	b = le.AppendUint16(b, 2)         // executable
	b = le.AppendUint16(b, 62)        // amd64
	b = le.AppendUint32(b, 1)         // version
	b = le.AppendUint64(b, base+head) // entry
	b = le.AppendUint64(b, 64)        // program headers
	b = le.AppendUint64(b, 0)         // no sections
	b = le.AppendUint32(b, 0)         // flags
	for _, v := range []uint16{64, 56, 1, 0, 0, 0} {
		b = le.AppendUint16(b, v)
	}

	b = le.AppendUint32(b, 1) // load
	b = le.AppendUint32(b, 5) // read, execute
	for _, v := range []uint64{0, base, base, uint64(head + len(code)), uint64(head + len(code)), 0x1000} {
		b = le.AppendUint64(b, v)
	}

	path := filepath.Join(tb.TempDir(), "tiny")
	if err := os.WriteFile(path, append(b, code...), 0o755); err != nil {
		tb.Fatal(err)
	}
	return path
}
