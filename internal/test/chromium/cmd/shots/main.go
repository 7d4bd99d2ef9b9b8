// Command shots takes screenshots of the web console's pages and lists their accessibility problems. Usage:
// shots ADDRESS OUT PATH[@dark][@phone][@window]... ADDRESS is the URL that "shoal ui" prints. With @window, a
// screenshot has only the top of the page, at twice the resolution.
package main

import (
	"context"
	"fmt"
	"os"
	"strings"
	"time"

	"github.com/chromedp/chromedp"

	"github.com/shoal-cluster/shoal/internal/test/chromium"
)

func main() {
	if len(os.Args) < 4 {
		fmt.Fprintln(os.Stderr, "usage: shots ADDRESS OUT PATH[@dark][@phone][@window]...")
		os.Exit(2)
	}
	if err := run(os.Args[1], os.Args[2], os.Args[3:]); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

func run(address, out string, pages []string) error {
	ctx, end, err := chromium.Start(context.Background())
	if err != nil {
		return err
	}
	defer end()
	if err := chromedp.Do(ctx, chromedp.Navigate(address)); err != nil {
		return err
	}
	base, _, _ := strings.Cut(address, "?")
	for i, p := range pages {
		name, spec, _ := strings.Cut(p, "@")
		look := chromium.Desktop
		if strings.Contains(spec, "phone") {
			look = chromium.Phone
		}
		look.Dark = strings.Contains(spec, "dark")
		if err := look.Set(ctx); err != nil {
			return err
		}
		if err := chromedp.Do(ctx, chromedp.Navigate(base+name), chromedp.Sleep(1500*time.Millisecond)); err != nil {
			return err
		}
		png, err := capture(ctx, look, strings.Contains(spec, "window"))
		if err != nil {
			return err
		}
		if err := os.WriteFile(fmt.Sprintf("%s-%d.png", out, i), png, 0o644); err != nil {
			return err
		}
		problems, err := chromium.Audit(ctx)
		if err != nil {
			return err
		}
		for _, text := range problems {
			fmt.Printf("%s: %s\n", p, text)
		}
	}
	return nil
}

func capture(ctx context.Context, look chromium.Look, onlyWindow bool) ([]byte, error) {
	if !onlyWindow {
		return chromedp.Run(ctx, chromedp.FullScreenshot(100))
	}
	if err := chromedp.Do(ctx, chromedp.EmulateViewport(look.Width, look.Height, chromedp.EmulateScale(2))); err != nil {
		return nil, err
	}
	return chromedp.Run(ctx, chromedp.CaptureScreenshot())
}
