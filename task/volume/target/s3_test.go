package target_test

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/shoal-cluster/shoal/cluster/lib/secret"
	"github.com/shoal-cluster/shoal/task/volume/target"
)

func TestS3Failures(t *testing.T) {
	for _, c := range []struct {
		status     int
		body, want string
		requests   int32
	}{
		{503, "<Error><Code>SlowDown</Code></Error>", "SlowDown", 4},
		{403, "<Error><Code>AccessDenied</Code></Error>", "AccessDenied", 1},
		{400, "<Error><Region>eu-west-1</Region></Error>", `in region "eu-west-1"`, 1},
		{400, "<Error><Code>BadDigest</Code></Error>", "BadDigest", 4},
		{400, "<Error><Code>ExpiredToken</Code></Error>", "have expired: run the command again with the TARGET and new credentials", 1},
		{400, "<Error><Code>InvalidToken</Code></Error>", "session token is invalid or has expired", 1},
		{403, "<Error><Code>InvalidAccessKeyId</Code></Error>", "wrong or have expired", 1},
		{403, "<Error><Code>PathStyleDomainForbidden</Code></Error>", "--s3-addressing virtual", 1},
		{409, "<Error><Code>ObjectLockedByBucketPolicy</Code></Error>", "a retention rule of the bucket", 1},
		{403, "<Error><Code>InvalidObjectState</Code></Error>", "archive storage class", 1},
		{307, "", "307 Temporary Redirect", 1},
		{200, "<html>Welcome</html>", "does not answer like S3", 1},
	} {
		var requests atomic.Int32
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if requests.Add(1); r.Header.Get("X-Amz-Security-Token") != "token" {
				t.Error("no session token")
			}
			w.Header().Set("Location", "/elsewhere")
			w.WriteHeader(c.status)
			fmt.Fprint(w, c.body)
		}))
		config := target.Config{URL: "s3://b", S3Endpoint: server.URL, S3AccessKey: "a", S3SecretKey: secret.New("b"), S3SessionToken: secret.New("token")}
		_, err := target.OpenWithStall(t.Context(), config, time.Minute)
		if server.Close(); err == nil || !strings.Contains(err.Error(), c.want) || requests.Load() != c.requests {
			t.Errorf("status %d: %d requests, %v", c.status, requests.Load(), err)
		}
	}
}

func TestS3UsesTheRegionThatTheServerNames(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if !strings.Contains(r.Header.Get("Authorization"), "/eu-west-1/s3/") {
			w.Header().Set("X-Amz-Bucket-Region", "eu-west-1")
			w.WriteHeader(http.StatusMovedPermanently)
		} else if _, err := fmt.Fprint(w, "<ListBucketResult/>"); err != nil {
			t.Error(err)
		}
	}))
	defer server.Close()
	store, err := target.Open(t.Context(), target.Config{URL: "s3://b", S3Endpoint: server.URL, S3AccessKey: "a", S3SecretKey: secret.New("b")})
	if err != nil {
		t.Fatal(err)
	}
	if err := store.Put(t.Context(), "object", nil); err != nil || store.Region() != "eu-west-1" {
		t.Errorf("the region is %q: %v", store.Region(), err)
	}
}
