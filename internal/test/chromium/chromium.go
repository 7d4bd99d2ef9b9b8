// Package chromium controls Debian's Chromium browser, to test the web console and take screenshots of it.
package chromium

import (
	"context"
	_ "embed"
	"encoding/json"
	"fmt"
	"time"

	"github.com/chromedp/cdproto/accessibility"
	"github.com/chromedp/cdproto/emulation"
	"github.com/chromedp/chromedp"
)

// startTime is how long the browser may take to start while compilers and other tests are running.
const startTime = 2 * time.Minute

// Start starts a headless browser. The returned context is for chromedp functions, and the returned end
// function stops the browser. more has further options.
func Start(ctx context.Context, more ...chromedp.ExecAllocatorOption) (tab context.Context, end func(), err error) {
	opts := append(chromedp.DefaultExecAllocatorOptions[:],
		chromedp.NoSandbox, // Chromium's sandbox must be disabled because the tests run as root.
		chromedp.WSURLReadTimeout(startTime))
	ctx, stop := chromedp.NewExecAllocator(ctx, append(opts, more...)...)
	tab, closeTab := chromedp.NewContext(ctx)
	end = func() {
		closeTab()
		stop()
	}
	// Start the browser now, because it lives only as long as the context of its first action.
	if err := chromedp.Do(tab); err != nil {
		end()
		return nil, nil, err
	}
	return tab, end, nil
}

// Look describes a user's browser settings: the window size in pixels and the preferred color scheme.
type Look struct {
	Width, Height int64
	Dark          bool
}

// Desktop and Phone are typical browser window sizes.
var (
	Desktop = Look{Width: 1280, Height: 860}
	Phone   = Look{Width: 390, Height: 844}
)

// Set applies the window size and color scheme to the browser.
func (l Look) Set(ctx context.Context) error {
	scheme := "light"
	if l.Dark {
		scheme = "dark"
	}
	_, err := chromedp.Call(ctx, emulation.SetEmulatedMedia, emulation.SetEmulatedMediaParams{
		Features: []*emulation.MediaFeature{{Name: "prefers-color-scheme", Value: scheme}},
	})
	if err != nil {
		return err
	}
	return chromedp.Do(ctx, chromedp.EmulateViewport(l.Width, l.Height))
}

//go:embed audit.js
var audit string

// Audit returns the accessibility problems of the current page for users with a screen reader or low vision.
// It checks the WCAG 2.2 AA rules that can be checked automatically: names of controls and images, contrast,
// headings, labels and IDs.
func Audit(ctx context.Context) ([]string, error) {
	problems, err := chromedp.Run(ctx, chromedp.Evaluate[[]string](audit))
	if err != nil {
		return nil, err
	}
	tree, err := chromedp.Call(ctx, accessibility.GetFullAXTree, accessibility.GetFullAXTreeParams{})
	if err != nil {
		return nil, err
	}
	for _, n := range tree.Nodes {
		if n.Ignored || n.Role == nil || !named(text(n.Role)) || text(n.Name) != "" {
			continue
		}
		problems = append(problems, fmt.Sprintf("a %s has no name for screen readers (node %d)", text(n.Role), n.BackendDOMNodeID))
	}
	return problems, nil
}

// named reports whether elements with the given ARIA role need an accessible name.
func named(role string) bool {
	switch role {
	case "button", "link", "textbox", "searchbox", "spinbutton", "combobox", "checkbox", "radio", "image", "img", "progressbar", "dialog":
		return true
	}
	return false
}

func text(v *accessibility.Value) (s string) {
	if v != nil {
		_ = json.Unmarshal(v.Value, &s) // Values that are not strings are treated as empty.
	}
	return s
}
