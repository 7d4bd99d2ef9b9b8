package chromium

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/chromedp/chromedp"

	"github.com/shoal-cluster/shoal/internal/test/testenv"
)

// restlessPage is a test page that constantly replaces its form, and reports each click together with the
// value of the input field. Like the web console, it preserves the typed text. With ?reload, it also reloads
// itself repeatedly.
const restlessPage = `<!doctype html><div></div><textarea></textarea><script>
const place = document.querySelector("div");
setInterval(() => {
  const value = document.querySelector("input")?.value ?? "";
  place.innerHTML = "<input><button>Go</button>";
  place.firstChild.value = value;
});
place.onclick = () => {
  const request = new XMLHttpRequest();
  request.open("POST", "/?value=" + place.firstChild.value, false);
  request.send();
};
if (location.search) setTimeout(() => location.reload(), 60);
</script>`

func TestActionsOnChangingPage(t *testing.T) {
	testenv.Need(t, testenv.Request, testenv.Programs("chromium"))
	var mu sync.Mutex
	var clicks []string
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodPost {
			mu.Lock()
			defer mu.Unlock()
			clicks = append(clicks, r.FormValue("value"))
		}
		_, _ = io.WriteString(w, restlessPage) // The browser may have navigated away.
	}))
	defer server.Close()
	tab, end, err := Start(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	defer end()
	do := func(actions ...chromedp.Action[chromedp.Void]) {
		t.Helper()
		ctx, cancel := context.WithTimeout(tab, time.Minute)
		defer cancel()
		if err := chromedp.Do(ctx, actions...); err != nil {
			t.Fatal(err)
		}
	}
	clicked := func() []string {
		mu.Lock()
		defer mu.Unlock()
		return slices.Clone(clicks)
	}

	do(chromedp.Navigate(server.URL))
	var want []string
	for i := range 20 {
		want = append(want, fmt.Sprint(i))
		do(Fill("input", want[i]), Click("button"))
	}
	if got := clicked(); !slices.Equal(got, want) {
		t.Errorf("clicked with %q, want %q", got, want)
	}

	do(Type("textarea", "old"), Type("textarea", "a: \"b\"\nc"))
	if got, err := chromedp.Run(tab, chromedp.Evaluate[string](`document.querySelector("textarea").value`)); got != "a: \"b\"\nc" {
		t.Errorf("typed %q: %v", got, err)
	}

	short, cancel := context.WithTimeout(tab, 100*time.Millisecond)
	defer cancel()
	if err := chromedp.Do(short, Click("#missing")); err == nil || !strings.Contains(err.Error(), "#missing") {
		t.Errorf("click on a missing element: %v", err)
	}

	do(chromedp.Navigate(server.URL + "?reload"))
	for began := time.Now(); time.Since(began) < time.Second; {
		do(Fill("input", "x"))
	}
}
