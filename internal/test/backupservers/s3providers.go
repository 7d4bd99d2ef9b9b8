package backupservers

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/johannesboyne/gofakes3"
	"github.com/johannesboyne/gofakes3/backend/s3mem"

	"shoal/internal/secret"
	"shoal/task/volume/target"
)

// LockedS3 starts an S3 server on loopback whose bucket behaves like one at AWS with Object Lock and a
// default retention period: it has versions, requires a checksum for uploads, and deletes no version.
func LockedS3(t testing.TB) target.Config {
	t.Helper()
	objects := s3mem.New()
	check(t, objects.CreateBucket(bucket))
	check(t, objects.SetVersioningConfiguration(bucket, gofakes3.VersioningConfiguration{Status: gofakes3.VersioningEnabled}))
	next := gofakes3.New(objects).Server() // it compares Content-MD5 with the body
	return serveS3(t, func(w http.ResponseWriter, r *http.Request) {
		switch {
		case r.Method == http.MethodPut && r.Header.Get("Content-MD5") == "":
			refuse(w, http.StatusBadRequest, "InvalidRequest")
		case r.Method == http.MethodDelete && r.URL.Query().Has("versionId"):
			refuse(w, http.StatusForbidden, "AccessDenied")
		default:
			next.ServeHTTP(w, r)
		}
	})
}

// VirtualHostedS3 starts an S3 server on loopback that requires the bucket in the host name, as Alibaba
// Cloud OSS does.
func VirtualHostedS3(t testing.TB) target.Config {
	t.Helper()
	objects := s3mem.New()
	check(t, objects.CreateBucket(bucket))
	next := gofakes3.New(objects, gofakes3.WithHostBucket(true)).Server()
	return serveS3(t, func(w http.ResponseWriter, r *http.Request) {
		if !strings.HasPrefix(r.Host, bucket+".") {
			refuse(w, http.StatusForbidden, "SecondLevelDomainForbidden")
			return
		}
		next.ServeHTTP(w, r)
	})
}

func serveS3(t testing.TB, handler http.HandlerFunc) target.Config {
	server := httptest.NewServer(signed(handler))
	t.Cleanup(server.Close)
	return target.Config{URL: "s3://" + bucket + "/shoal", S3Endpoint: server.URL, S3AccessKey: accessKey, S3SecretKey: secret.New(secretKey)}
}
