package chromium

import (
	"context"
	_ "embed"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"github.com/chromedp/cdproto"
	"github.com/chromedp/chromedp"
)

// The actions of chromedp that take a selector find an element in one request to the browser, and
// use it in another. A page that updates itself, or loads again, can replace the element in
// between, and the action fails with "No node with given id found". The actions here find and use
// an element in one script, during which the page cannot change.

//go:embed element.js
var elementScript string

// findInterval is the pause between two attempts to find an element.
const findInterval = 20 * time.Millisecond

// Click waits until an element is visible and enabled, and clicks on it.
func Click(selector string) chromedp.Action[chromedp.Void] {
	return onElement(selector, "click", "")
}

// Fill waits until a field is visible and enabled, and replaces its text as if a user had pasted
// the new text.
func Fill(selector, text string) chromedp.Action[chromedp.Void] {
	return onElement(selector, "fill", text)
}

// Type is like Fill, but presses a key for each character. The page must keep the focus in the field during
// typing, as it must for a real user.
func Type(selector, text string) chromedp.Action[chromedp.Void] {
	return chromedp.Func(func(ctx context.Context, t *chromedp.Target) error {
		if _, err := Fill(selector, "")(ctx, t); err != nil {
			return err
		}
		_, err := chromedp.KeyEvent(text)(ctx, t)
		return err
	})
}

func onElement(selector, action, text string) chromedp.Action[chromedp.Void] {
	return chromedp.Func(func(ctx context.Context, t *chromedp.Target) error {
		arguments, err := json.Marshal([]string{selector, action, text})
		if err != nil {
			return err
		}
		try := chromedp.Evaluate[bool](fmt.Sprintf("(%s)(...%s)", elementScript, arguments))
		for {
			done, err := try(ctx, t)
			if done {
				return nil
			}
			if err != nil && !isNavigating(err) {
				return fmt.Errorf("%s %s: %w", action, selector, err)
			}
			select {
			case <-ctx.Done():
				return fmt.Errorf("%s %s: no such element is visible and enabled: %w", action, selector, ctx.Err())
			case <-time.After(findInterval):
			}
		}
	})
}

// isNavigating reports whether the browser refused to run a script because it was navigating to another page.
func isNavigating(err error) bool {
	refusal, ok := errors.AsType[*cdproto.Error](err)
	if !ok {
		return false
	}
	return refusal.Message == "Inspected target navigated or closed" || refusal.Message == "Cannot find default execution context"
}
