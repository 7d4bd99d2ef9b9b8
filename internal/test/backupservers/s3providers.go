package backupservers

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/johannesboyne/gofakes3"
	"github.com/johannesboyne/gofakes3/backend/s3mem"

	"github.com/shoal-cluster/shoal/cluster/lib/secret"
	"github.com/shoal-cluster/shoal/task/volume/target"
)

// LockedS3 starts an S3 server on the loopback interface. Its bucket behaves like an AWS bucket with Object
// Lock and a default retention period: the bucket is versioned, requires a checksum for uploads, and refuses
// to delete object versions.
func LockedS3(t testing.TB) target.Config {
	t.Helper()
	objects := s3mem.New()
	check(t, objects.CreateBucket(bucket))
	check(t, objects.SetVersioningConfiguration(bucket, gofakes3.VersioningConfiguration{Status: gofakes3.VersioningEnabled}))
	next := gofakes3.New(objects).Server() // gofakes3 verifies the Content-MD5 header against the request body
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
