package router

import (
	"io"
	"mime"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync"

	"github.com/klauspost/compress/gzip"
	"github.com/klauspost/compress/zstd"

	"github.com/shoal-cluster/shoal/lb/route"
)

// defaultMinBytes is the smallest response size that is worth compressing.
const defaultMinBytes = 1024

// incompressible lists content types that are already compressed or must not be buffered.
var incompressible = []string{
	"image/png", "image/jpeg", "image/gif", "image/webp", "image/avif", "audio/", "video/", "font/woff", "text/event-stream",
	"application/zip", "application/gzip", "application/x-gzip", "application/zstd", "application/x-xz", "application/x-bzip2",
	"application/x-7z-compressed", "application/pdf", "application/octet-stream", "application/grpc", "application/wasm+gzip",
}

// encoder is the writer of a compression format.
type encoder interface {
	io.WriteCloser
	Flush() error
	Reset(io.Writer)
}

// encoding is a compression format, with a pool of its encoders.
type encoding struct {
	name     string
	encoders sync.Pool
}

// zstdWindow limits the memory of each response that is being compressed. Few pages repeat text from further back.
const zstdWindow = 256 << 10

// The options are valid, so creating an encoder cannot fail.
var (
	gzipEncoding = &encoding{name: "gzip", encoders: sync.Pool{New: func() any {
		w, _ := gzip.NewWriterLevel(nil, gzip.DefaultCompression)
		return w
	}}}
	zstdEncoding = &encoding{name: "zstd", encoders: sync.Pool{New: func() any {
		w, _ := zstd.NewWriter(nil, zstd.WithEncoderConcurrency(1), zstd.WithWindowSize(zstdWindow), zstd.WithLowerEncoderMem(true))
		return w
	}}}
)

// compression compresses a response.
type compression struct {
	encoding *encoding
	to       encoder // nil if the response is not compressed.
}

// raw writes the compressed bytes to the client.
type raw struct{ x *exchange }

func (r raw) Write(p []byte) (int, error) {
	n, err := r.x.ResponseWriter.Write(p)
	r.x.bytes += int64(n)
	return n, err
}

func compress(c route.Compress) step {
	if c.MinBytes <= 0 {
		c.MinBytes = defaultMinBytes
	}
	return func(x *exchange) bool {
		cached := x.r.Header["If-None-Match"]
		restoreETags(x.r.Header)
		x.hooks = append(x.hooks, func(status int, h http.Header) {
			if status == http.StatusNotModified {
				confirmCachedETag(h, cached)
			}
			if !compressible(c, status, h) {
				return
			}
			if !slices.Contains(h["Vary"], "Accept-Encoding") {
				h.Add("Vary", "Accept-Encoding")
			}
			accepted, format := x.r.Header["Accept-Encoding"], gzipEncoding
			if c.Zstd && acceptsEncoding(accepted, zstdEncoding) {
				format = zstdEncoding
			}
			if x.r.Method == http.MethodHead || !acceptsEncoding(accepted, format) {
				return
			}
			h.Set("Content-Encoding", format.name)
			h.Del("Content-Length")
			h.Del("Accept-Ranges")
			if tag := h.Get("Etag"); tag != "" {
				h.Set("Etag", format.etag(tag))
			}
			x.compression = compression{encoding: format, to: format.encoders.Get().(encoder)}
			x.compression.to.Reset(raw{x})
		})
		return false
	}
}

func (z *compression) close() {
	if z.to != nil {
		_ = z.to.Close() // The client may have disconnected.
		z.encoding.encoders.Put(z.to)
		z.to = nil
	}
}

func compressible(c route.Compress, status int, h http.Header) bool {
	if status < 200 || status == http.StatusNoContent || status == http.StatusNotModified || status == http.StatusPartialContent ||
		h.Get("Content-Encoding") != "" || strings.Contains(h.Get("Cache-Control"), "no-transform") {
		return false
	}
	if n, err := strconv.Atoi(h.Get("Content-Length")); err == nil && n < c.MinBytes {
		return false
	}
	kind, _, err := mime.ParseMediaType(h.Get("Content-Type"))
	if err != nil {
		return false
	}
	if len(c.Only) > 0 {
		return slices.Contains(c.Only, kind)
	}
	return !slices.Contains(c.Except, kind) && !slices.ContainsFunc(incompressible, func(p string) bool { return strings.HasPrefix(kind, p) })
}

// acceptsEncoding reports whether the Accept-Encoding header allows a format. A client that sends "*" is only expected to know gzip.
func acceptsEncoding(values []string, format *encoding) bool {
	for _, v := range values {
		for one := range strings.SplitSeq(v, ",") {
			name, q, _ := strings.Cut(one, ";")
			if name = strings.TrimSpace(name); !strings.EqualFold(name, format.name) && (name != "*" || format != gzipEncoding) {
				continue
			}
			q = strings.TrimPrefix(strings.ReplaceAll(q, " ", ""), "q=")
			weight, err := strconv.ParseFloat(q, 64)
			return err != nil || weight > 0
		}
	}
	return false
}
