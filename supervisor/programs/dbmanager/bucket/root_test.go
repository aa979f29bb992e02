package bucket

import (
	"testing"

	"supd/supervisor/programs/dbmanager/archive"
)

// This test must send no request, so it examines the client.
func TestAmazonGetsTheBucketInTheHostName(t *testing.T) {
	t.Parallel()
	for name, want := range map[string]string{"backups": "https://backups.s3.amazonaws.com", "my.backups": "https://s3.amazonaws.com/my.backups"} {
		c, err := New(archive.Location{Endpoint: "https://s3.amazonaws.com", Bucket: name, AccessKey: "access", SecretKey: "secret"}, Options{})
		if err != nil {
			t.Fatal(err)
		}
		if got := c.root.String(); got != want {
			t.Errorf("%s: got %s, want %s", name, got, want)
		}
	}
}
