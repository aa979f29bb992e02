package fullarchive

import (
	"bytes"
	"crypto/rand"
	"testing"

	"supd/supervisor/programs/dbmanager/archive"
	"supd/supervisor/programs/dbmanager/catalog"
	"supd/supervisor/programs/dbmanager/manager"
	"supd/supervisor/test/s3test"
	"supd/supervisor/test/waittest"
)

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// open takes the variables of the repository without their prefix.
func open(t *testing.T, variables ...string) *Remote {
	t.Helper()
	call := &archive.Call{Call: &manager.Call{Stderr: t.Output(), RunDir: t.TempDir()}}
	for _, variable := range variables {
		call.Env = append(call.Env, "PROGRAM_ARCHIVE_"+variable)
	}
	r, err := Open(call, archive.ForArchive)
	check(t, err)
	return r
}

func randomData(size int) []byte {
	data := make([]byte, size)
	rand.Read(data)
	return data
}

func TestADirectoryStoresALineage(t *testing.T) {
	t.Parallel()
	storeAndRemove(t, open(t, "LOCATION="+t.TempDir(), "PASSPHRASE=mandrake"), randomData(100))
}

func TestLongEachProviderStoresALineage(t *testing.T) {
	waittest.Long(t)
	if !manager.Exists(s3test.Program) {
		t.Skip("S3 is NOT TESTED: SeaweedFS is not installed (see .ci/run)")
	}
	s3, err := s3test.Start(t.Context(), t.TempDir())
	check(t, err)
	defer s3.Close()

	data := randomData(40 << 20) // it has more parts than an upload has buffers
	providers := s3test.Providers()
	providers["faltering"] = providers["strictest"].Faltering()
	for name, provider := range providers {
		t.Run(name, func(t *testing.T) {
			s3.Imitate(provider)
			r := open(t, "LOCATION=s3://backups/a+b=c/"+name, "ENDPOINT="+s3.Endpoint, "CA="+string(s3.CA),
				"ACCESS_KEY="+s3test.AccessKey, "SECRET_KEY="+s3test.SecretKey, "PASSPHRASE=mandrake")
			storeAndRemove(t, r, data)
		})
	}
}

func storeAndRemove(t *testing.T, r *Remote, data []byte) {
	ctx := t.Context()
	check(t, r.put(ctx, "old/"+catalog.RecordFile, "text"))
	check(t, r.put(ctx, "older/"+catalog.RecordFile, "text"))
	if got, err := r.Names(ctx); err != nil || len(got) != 2 || got[0] != "old" {
		t.Errorf("got the names %q and %v, want old and older", got, err)
	}

	for _, name := range []string{"old/data", "old/data.bin"} {
		check(t, r.upload(ctx, name, bytes.NewReader(data), 0))
		if got, err := r.read(ctx, name); err != nil || !bytes.Equal(got, data) {
			t.Errorf("%s: got %d bytes and %v, want the %d that were stored", name, len(got), err, len(data))
		}
	}
	check(t, r.remove(ctx, "old", []string{"data"}))
	want := catalog.SnapshotFile{Name: "data.bin", Bytes: storedBytes(int64(len(data)), true)}
	if got, err := r.list(ctx, "old"); err != nil || len(got) != 2 || got[0] != want {
		t.Errorf("got the files %v and %v, want %v and the record", got, err, want)
	}

	check(t, r.RemoveLineage(ctx, "old"))
	if got, err := r.list(ctx, "old"); err != nil || len(got) != 0 {
		t.Errorf("got the files %v and %v after the removal, want none", got, err)
	}
	for lineage, want := range map[string]string{"old": "", "older": "text"} {
		if got, err := r.ReadRecord(ctx, lineage); err != nil || string(got) != want {
			t.Errorf("%s: got the record %q and %v, want %q", lineage, got, err, want)
		}
	}
}
