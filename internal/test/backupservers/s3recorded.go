package backupservers

import (
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"slices"
	"sync"
	"time"

	"github.com/johannesboyne/gofakes3"
	"github.com/johannesboyne/gofakes3/backend/s3mem"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/secret"
)

// RecordedS3 is an S3 server that keeps its objects in memory, and records all requests.
type RecordedS3 struct {
	Target api.BackupTarget
	server *httptest.Server

	mu       sync.Mutex
	requests []Request
}

// Request is a request that a RecordedS3 has answered.
type Request struct {
	// At is the time of the answer.
	At           time.Time
	Method, Path string
	// Bytes is the length of the request's body.
	Bytes int64
}

// StartRecordedS3 starts a server with one bucket at an address such as 127.0.0.1:0. The caller closes it.
func StartRecordedS3(address string) (*RecordedS3, error) {
	objects := s3mem.New()
	if err := objects.CreateBucket(bucket); err != nil {
		return nil, fmt.Errorf("create the bucket: %w", err)
	}
	listener, err := net.Listen("tcp", address)
	if err != nil {
		return nil, err
	}
	s := &RecordedS3{}
	s.server = &httptest.Server{Listener: listener, Config: &http.Server{Handler: s.recorded(signed(gofakes3.New(objects).Server()))}}
	s.server.Start()
	s.Target = api.BackupTarget{URL: "s3://" + bucket + "/shoal", S3Endpoint: s.server.URL, S3AccessKey: accessKey, S3SecretKey: secret.New(secretKey)}
	return s, nil
}

func (s *RecordedS3) recorded(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		next.ServeHTTP(w, r)
		s.mu.Lock()
		defer s.mu.Unlock()
		s.requests = append(s.requests, Request{At: time.Now(), Method: r.Method, Path: r.URL.Path, Bytes: max(r.ContentLength, 0)})
	})
}

// RequestsSince returns the requests that were answered since a time, oldest first.
func (s *RecordedS3) RequestsSince(since time.Time) []Request {
	s.mu.Lock()
	defer s.mu.Unlock()
	first, _ := slices.BinarySearchFunc(s.requests, since, func(r Request, at time.Time) int { return r.At.Compare(at) })
	return slices.Clone(s.requests[first:])
}

// Environment returns the variables with which a shoal command finds the server.
func (s *RecordedS3) Environment() []string {
	return []string{"AWS_ENDPOINT_URL=" + s.Target.S3Endpoint, "AWS_ACCESS_KEY_ID=" + accessKey, "AWS_SECRET_ACCESS_KEY=" + secretKey}
}

// Close stops the server.
func (s *RecordedS3) Close() {
	s.server.CloseClientConnections()
	s.server.Close()
}
