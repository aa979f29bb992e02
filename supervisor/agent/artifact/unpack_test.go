package artifact

import (
	"bytes"
	"compress/bzip2"
	"io"
	"io/fs"
	"os"
	"slices"
	"strings"
	"testing"

	"supd/supervisor/spec"
)

var archivers = map[string]func(*testing.T, ...item) []byte{"app.tar.gz": tarGzOf, "app.zip": zipOf}

func TestArchivesAreUnpackedReadOnly(t *testing.T) {
	t.Parallel()
	const want = `. dr-xr-xr-x
./bin dr-xr-xr-x
./bin/app -r-xr-xr-x program
./bin/conf Lrwxrwxrwx ../etc/deep/conf
./empty dr-xr-xr-x
./etc dr-xr-xr-x
./etc/deep dr-xr-xr-x
./etc/deep/conf -r--r--r-- text
`
	for name, pack := range archivers {
		content := pack(t, item{name: "./", mode: fs.ModeDir}, symlink("bin/conf", "../etc/deep/conf"), item{name: "./bin/app", content: "program", mode: 0o700 | fs.ModeSetuid},
			item{name: "empty/", mode: fs.ModeDir | 0o777}, item{name: "etc/deep/conf", content: "text", mode: 0o666})
		if got, err := fetched(t, newFetcher(t), published(t, name, content), nil); got != want {
			t.Errorf("%s: got %v and\n%s\nwant\n%s", name, err, got, want)
		}
	}
}

func TestHardLinksStayInside(t *testing.T) {
	t.Parallel()
	linked := func(target string) (string, error) {
		content := tarGzOf(t, item{name: "a", content: "text"}, item{name: "b", content: target, hardLink: true})
		return fetched(t, newFetcher(t), published(t, "app.tgz", content), nil)
	}
	if got, err := linked("./a"); !strings.Contains(got, "./b -r--r--r-- text") {
		t.Errorf("got error %v and\n%s\nwant b with the content of a", err, got)
	}
	if _, err := linked("../a"); err == nil || !strings.Contains(err.Error(), "points outside") {
		t.Errorf("got %v, want a refusal of the link that points outside", err)
	}
}

func TestUnsafeArchivesAreRefused(t *testing.T) {
	t.Parallel()
	large := strings.Repeat("x", 100<<10)
	for _, c := range []struct {
		want  string
		items []item
	}{
		{"the path is outside", []item{{name: "a/../../escaped"}}},
		{"the path is outside", []item{{name: t.TempDir() + "/escaped"}}},
		{"the link points outside", []item{symlink("a", "..")}},
		{"the link points outside", []item{symlink("a", t.TempDir())}},
		{"cannot be resolved inside", []item{symlink("here", "."), symlink("up", "here/..")}},
		{"more than once", []item{symlink("a", "b"), {name: "a/file"}}},
		{"more than once", []item{{name: "a/file"}, {name: "a"}}},
		{"more than once", []item{symlink("a", "/usr/not-installed"), {name: "a/file"}}},
		{"the link points outside", []item{symlink("a", "/usr/../var")}},
		{"only regular files", []item{{name: "pipe", mode: fs.ModeNamedPipe}}},
		{"the unpacked content exceeds the size limit", []item{{name: "a", content: large}, {name: "b", content: large}}},
		{"the limit of 20 files", []item{{name: strings.Repeat("d/", 20) + "file"}}},
		{"longer than 1024 bytes", []item{{name: strings.Repeat("n", 1025)}}},
	} {
		for name, pack := range archivers {
			if _, err := fetched(t, newFetcher(t), published(t, name, pack(t, c.items...)), nil); err == nil || !strings.Contains(err.Error(), c.want) {
				t.Errorf("%s: got %v, want %q", name, err, c.want)
			}
		}
	}
	for name := range archivers {
		if _, err := fetched(t, newFetcher(t), published(t, name, []byte("this is not an archive")), nil); err == nil || !strings.Contains(err.Error(), "cannot unpack") {
			t.Errorf("%s: got %v, want an error that the archive cannot be unpacked", name, err)
		}
	}
}

func TestTarWithTooManyHeadersIsRefused(t *testing.T) {
	t.Parallel()
	content := tarGzOf(t, append(slices.Repeat([]item{{name: "d/", mode: fs.ModeDir}}, 1000), item{name: "d/app"})...)
	if got, err := fetched(t, newFetcher(t), published(t, "app.tgz", content), nil); err == nil || !strings.Contains(err.Error(), "headers are too large") {
		t.Errorf("got error %v and\n%s\nwant an error that the headers are too large", err, got)
	}
}

// The archives come from "find app | tar -caf FILE -T -", which stores each file several times.
func TestArchivesOfGNUTarAreUnpacked(t *testing.T) {
	t.Parallel()
	archives := map[string][]byte{}
	var err error
	for _, format := range []string{spec.FormatTarBz2, spec.FormatTarXz, spec.FormatTarZst} {
		archives[format], err = os.ReadFile("testdata/app." + format)
		must(t, err)
	}
	archives[spec.FormatTar], err = io.ReadAll(bzip2.NewReader(bytes.NewReader(archives[spec.FormatTarBz2])))
	must(t, err)

	const want = "./app/bin/run -r-xr-xr-x program\n./app/bin/start Lrwxrwxrwx run\n"
	for format, content := range archives {
		whole, truncated := published(t, "app", content), published(t, "app", content[:40])
		whole.Format, truncated.Format = format, format
		if got, err := fetched(t, newFetcher(t), whole, nil); !strings.HasSuffix(got, want) {
			t.Errorf("%s: got %v and\n%s\nwant\n%s", format, err, got, want)
		}
		if _, err := fetched(t, newFetcher(t), truncated, nil); err == nil || !strings.Contains(err.Error(), "cannot unpack") {
			t.Errorf("truncated %s: got %v, want it to be refused", format, err)
		}
	}
}

func TestTheLastEntryForAPathWins(t *testing.T) {
	t.Parallel()
	const want = ". dr-xr-xr-x\n./a -r--r--r-- new\n./b -r--r--r-- file\n./c Lrwxrwxrwx a\n"
	for name, pack := range archivers {
		content := pack(t,
			item{name: "a", content: "old"}, item{name: "a", content: "new"},
			symlink("b", "a"), item{name: "b", content: "file"},
			item{name: "c"}, symlink("c", "a"))
		if got, err := fetched(t, newFetcher(t), published(t, name, content), nil); got != want {
			t.Errorf("%s: got %v and\n%s\nwant\n%s", name, err, got, want)
		}
	}
}
