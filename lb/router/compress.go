package router

import (
	"mime"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync"

	"github.com/klauspost/compress/gzip"

	"shoal/lb/route"
)

// defaultMinBytes is the smallest response size that is worth compressing.
const defaultMinBytes = 1024

// incompressible lists content types that are already compressed or must not be buffered.
var incompressible = []string{
	"image/png", "image/jpeg", "image/gif", "image/webp", "image/avif", "audio/", "video/", "font/woff", "text/event-stream",
	"application/zip", "application/gzip", "application/x-gzip", "application/zstd", "application/x-xz", "application/x-bzip2",
	"application/x-7z-compressed", "application/pdf", "application/octet-stream", "application/grpc", "application/wasm+gzip",
}

// compression compresses a response, if that is possible.
type compression struct {
	writers *sync.Pool
	to      *gzip.Writer // nil if the response is not compressed.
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
	writers := &sync.Pool{New: func() any {
		w, _ := gzip.NewWriterLevel(nil, gzip.DefaultCompression) // This cannot fail, because the compression level is valid.
		return w
	}}
	return func(x *exchange) bool {
		z := &compression{writers: writers}
		x.hooks = append(x.hooks, func(status int, h http.Header) {
			if !compressible(c, status, h) {
				return
			}
			if !slices.Contains(h["Vary"], "Accept-Encoding") {
				h.Add("Vary", "Accept-Encoding")
			}
			if x.r.Method == http.MethodHead || !acceptsGzip(x.r.Header["Accept-Encoding"]) {
				return
			}
			h.Set("Content-Encoding", "gzip")
			h.Del("Content-Length")
			h.Del("Accept-Ranges")
			if tag := h.Get("Etag"); tag != "" && !strings.HasPrefix(tag, "W/") {
				h.Set("Etag", "W/"+tag) // The compressed bytes differ from the original, so the ETag must be weak.
			}
			z.to = writers.Get().(*gzip.Writer)
			z.to.Reset(raw{x})
		})
		x.gzip = z
		return false
	}
}

func (z *compression) close() {
	if z != nil && z.to != nil {
		_ = z.to.Close() // The client may have disconnected.
		z.writers.Put(z.to)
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

// acceptsGzip reports whether the Accept-Encoding header allows gzip.
func acceptsGzip(values []string) bool {
	for _, v := range values {
		for one := range strings.SplitSeq(v, ",") {
			name, q, _ := strings.Cut(one, ";")
			if name = strings.TrimSpace(name); !strings.EqualFold(name, "gzip") && name != "*" {
				continue
			}
			q = strings.TrimPrefix(strings.ReplaceAll(q, " ", ""), "q=")
			weight, err := strconv.ParseFloat(q, 64)
			return err != nil || weight > 0
		}
	}
	return false
}
