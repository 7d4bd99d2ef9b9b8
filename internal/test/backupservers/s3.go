package backupservers

import (
	"cmp"
	"encoding/hex"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/aws/smithy-go/aws-http-auth/credentials"
	"github.com/aws/smithy-go/aws-http-auth/sigv4"
	v4 "github.com/aws/smithy-go/aws-http-auth/v4"
	"github.com/johannesboyne/gofakes3"
	"github.com/johannesboyne/gofakes3/backend/s3mem"

	"github.com/shoal-cluster/shoal/cluster/lib/secret"
	"github.com/shoal-cluster/shoal/task/volume/target"
)

const bucket, accessKey, secretKey = "backups", "test-access-key", "test-secret-key"

// S3 starts an S3 server with one bucket at an address such as 127.0.0.1:0.
//
// By default, the server is gofakes3, which keeps objects in memory, with an added check of request
// signatures. If SHOAL_VERSITYGW is the path of a github.com/versity/versitygw binary, that server is used
// instead. versitygw is a production server, but takes minutes to build.
func S3(t testing.TB, address string) target.Config {
	t.Helper()
	listener, err := net.Listen("tcp", address)
	check(t, err)
	if program := os.Getenv("SHOAL_VERSITYGW"); program != "" {
		check(t, listener.Close())
		startVersity(t, program, listener.Addr().String())
	} else {
		objects := s3mem.New()
		check(t, objects.CreateBucket(bucket))
		server := &httptest.Server{Listener: listener, Config: &http.Server{Handler: signed(gofakes3.New(objects).Server())}}
		server.Start()
		t.Cleanup(server.Close)
	}
	return target.Config{
		URL: "s3://" + bucket + "/shoal", S3Endpoint: "http://" + listener.Addr().String(),
		S3AccessKey: accessKey, S3SecretKey: secret.New(secretKey),
	}
}

// signed wraps a handler so that it rejects requests whose signature does not match the request as received.
func signed(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		signer := sigv4.New(func(o *v4.SignerOptions) {
			o.DisableDoublePathEscape = true
			o.HeaderRules = signedHeadersOf(r)
		})
		at, timeErr := time.Parse("20060102T150405Z", r.Header.Get("X-Amz-Date"))
		sum, sumErr := hex.DecodeString(r.Header.Get("X-Amz-Content-Sha256"))
		want := r.Clone(r.Context())
		err := signer.SignRequest(&sigv4.SignRequestInput{
			Request: want, PayloadHash: sum, Time: at, Service: "s3", Region: "us-east-1",
			Credentials: credentials.Credentials{AccessKeyID: accessKey, SecretAccessKey: secretKey},
		})
		if cmp.Or(timeErr, sumErr, err) != nil || want.Header.Get("Authorization") != r.Header.Get("Authorization") {
			refuse(w, http.StatusForbidden, "SignatureDoesNotMatch")
			return
		}
		next.ServeHTTP(w, r)
	})
}

// signedHeaders lists the headers that a client has chosen to sign.
type signedHeaders []string

func signedHeadersOf(r *http.Request) signedHeaders {
	_, rest, _ := strings.Cut(r.Header.Get("Authorization"), "SignedHeaders=")
	names, _, _ := strings.Cut(rest, ",")
	return strings.Split(names, ";")
}

// IsSigned reports whether the client chose to sign a header, or whether every client is required to sign
// that header.
func (h signedHeaders) IsSigned(name string) bool {
	return name == "host" || strings.HasPrefix(name, "x-amz-") || slices.Contains(h, name)
}

func refuse(w http.ResponseWriter, status int, code string) {
	w.WriteHeader(status)
	fmt.Fprintf(w, "<Error><Code>%s</Code></Error>", code)
}

func startVersity(t testing.TB, program, address string) {
	dir := t.TempDir()
	check(t, os.Mkdir(filepath.Join(dir, bucket), 0o700))
	cmd := exec.CommandContext(t.Context(), program, "--quiet", "--port", address, "--access", accessKey, "--secret", secretKey, "posix", dir)
	cmd.Stderr = t.Output()
	check(t, cmd.Start())
	t.Cleanup(func() { _ = cmd.Wait() }) // canceling the test's context has already killed the server process
	for tick, timeout := time.Tick(20*time.Millisecond), time.After(30*time.Second); ; {
		select {
		case <-timeout:
			t.Fatalf("%s does not listen at %s", program, address)
		case <-tick:
			if conn, err := net.Dial("tcp", address); err == nil {
				conn.Close()
				return
			}
		}
	}
}
