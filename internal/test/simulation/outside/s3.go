package outside

import (
	"bytes"
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync/atomic"
	"time"

	"github.com/johannesboyne/gofakes3"
	"github.com/johannesboyne/gofakes3/backend/s3mem"
)

// These are the only bucket and the only credentials of an S3 server.
const (
	S3Bucket    = "backups"
	S3AccessKey = "test-access-key"
	S3SecretKey = "test-secret-key"
)

// S3 is an S3 server with one bucket. It checks the access key of a request, but not the signature.
type S3 struct {
	server
	objects *s3mem.Backend
	api     http.Handler
	limit   atomic.Int64
	// observer is set by Observe.
	observer atomic.Pointer[func(isChange bool)]
}

// S3Object describes an object in the bucket.
type S3Object struct {
	Key      string
	Size     int64
	Modified time.Time
}

// NewS3 starts an S3 server with an empty bucket at an address such as 127.0.0.1:0.
func NewS3(address string) (*S3, error) {
	s := &S3{objects: s3mem.New()}
	s.api = gofakes3.New(s.objects).Server()
	if err := s.objects.CreateBucket(S3Bucket); err != nil {
		return nil, err
	}
	if err := s.start(address, http.HandlerFunc(s.serve)); err != nil {
		return nil, err
	}
	return s, nil
}

// Endpoint returns the value for --s3-endpoint.
func (s *S3) Endpoint() string { return "http://" + s.host }

// URL returns the backup target for a folder in the bucket.
func (s *S3) URL(folder string) string { return "s3://" + S3Bucket + "/" + folder }

// SetLimit makes the server refuse uploads after which the bucket would have more bytes than this. 0 removes the limit.
func (s *S3) SetLimit(size int64) { s.limit.Store(size) }

// Observe calls a function after each request, before the client has all of the answer. The server then refuses to remove
// several objects with one request, as some providers do, so that the function sees each removal.
func (s *S3) Observe(served func(isChange bool)) { s.observer.Store(&served) }

// Objects returns the objects whose keys begin with a prefix, sorted by key.
func (s *S3) Objects(prefix string) []S3Object {
	list, _ := s.objects.ListBucket(S3Bucket, nil, gofakes3.ListBucketPage{})
	if list == nil { // A client has deleted the bucket.
		return nil
	}
	var objects []S3Object
	for _, content := range list.Contents {
		if strings.HasPrefix(content.Key, prefix) {
			objects = append(objects, S3Object{Key: content.Key, Size: content.Size, Modified: content.LastModified.Time})
		}
	}
	return objects
}

// Damage inverts the byte in the middle of an object.
func (s *S3) Damage(key string) error {
	object, err := s.objects.GetObject(S3Bucket, key, nil)
	if err != nil {
		return fmt.Errorf("damage object %s: %w", key, err)
	}
	defer object.Contents.Close()
	data, err := io.ReadAll(object.Contents)
	if err != nil {
		return fmt.Errorf("damage object %s: %w", key, err)
	}
	if len(data) == 0 {
		return fmt.Errorf("damage object %s: it is empty", key)
	}
	data[len(data)/2] ^= 0xff
	_, err = s.objects.PutObject(S3Bucket, key, object.Metadata, bytes.NewReader(data), int64(len(data)), nil)
	return err
}

// Delete removes an object, if it exists.
func (s *S3) Delete(key string) error {
	_, err := s.objects.DeleteObject(S3Bucket, key)
	return err
}

func (s *S3) serve(w http.ResponseWriter, r *http.Request) {
	refuse := func(code, message string) {
		w.WriteHeader(http.StatusForbidden)
		fmt.Fprintf(w, "<Error><Code>%s</Code><Message>%s</Message></Error>", code, message)
	}
	observer := s.observer.Load()
	switch {
	case observer != nil && r.URL.Query().Has("delete"):
		refuse("MethodNotAllowed", "The server removes only one object at a time.")
	case !strings.Contains(r.Header.Get("Authorization"), "Credential="+S3AccessKey+"/"):
		refuse("InvalidAccessKeyId", "The access key does not exist.")
	case r.Method == http.MethodPut && !s.hasRoomFor(strings.TrimPrefix(r.URL.Path, "/"+S3Bucket+"/"), r.ContentLength):
		refuse("QuotaExceeded", "The bucket is full.")
	default:
		s.api.ServeHTTP(w, r)
		if observer != nil {
			(*observer)(r.Method == http.MethodPut || r.Method == http.MethodDelete)
		}
	}
}

// hasRoomFor reports whether an upload stays within the limit. Concurrent uploads can exceed the limit together.
func (s *S3) hasRoomFor(key string, size int64) bool {
	limit := s.limit.Load()
	if limit == 0 {
		return true
	}
	for _, object := range s.Objects("") {
		if object.Key != key {
			size += object.Size
		}
	}
	return size <= limit
}
