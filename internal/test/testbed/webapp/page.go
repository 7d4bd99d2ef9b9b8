package webapp

import (
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"strconv"
	"sync"
)

// catalog is 100 KB of HTML, which compresses about as well as a shop's list of products.
var catalog = sync.OnceValue(func() []byte {
	const size = 100_000
	random := rand.New(rand.NewPCG(1, 1))
	words := make([]string, 2000)
	for i := range words {
		for range 3 + random.IntN(7) {
			words[i] += string(rune('a' + random.IntN(26)))
		}
	}
	frequent := rand.NewZipf(random, 1.1, 1, uint64(len(words)-1))
	page := []byte("<!doctype html>\n<title>Catalog</title>\n")
	for len(page) < size {
		page = fmt.Appendf(page, `<li class="product"><a class="link" href="/products/%d"><img loading="lazy" src="/images/%x.jpg"></a><p>`,
			random.IntN(100_000), random.Uint32())
		for range 20 {
			page = append(append(page, words[frequent.Uint64()]...), ' ')
		}
		page = fmt.Appendf(page, "</p><span class=\"price\">%d.99</span></li>\n", random.IntN(200))
	}
	return page[:size]
})

func page(w http.ResponseWriter, _ *http.Request) {
	w.Header().Set("Content-Type", "text/html; charset=utf-8")
	w.Header().Set("Content-Length", strconv.Itoa(len(catalog())))
	_, _ = w.Write(catalog())
}

// upgrade switches to the protocol that the client names, and then sends back what it gets.
func upgrade(w http.ResponseWriter, r *http.Request) {
	conn, _, err := http.NewResponseController(w).Hijack()
	if err != nil {
		http.Error(w, err.Error(), http.StatusBadRequest)
		return
	}
	defer func() { _ = conn.Close() }()
	_, _ = fmt.Fprintf(conn, "HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: %s\r\n\r\n", r.Header.Get("Upgrade"))
	// The wrappers keep io.CopyBuffer from taking a pipe for each connection.
	_, _ = io.CopyBuffer(struct{ io.Writer }{conn}, struct{ io.Reader }{conn}, make([]byte, 512))
}
