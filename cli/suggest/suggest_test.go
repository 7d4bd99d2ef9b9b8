package suggest

import "testing"

func TestSuggestions(t *testing.T) {
	services, stacks := []string{"blog_db", "lb", "proxy", "shop_db", "shop_worker"}, []string{"blog", "shop"}
	for message, want := range map[string]string{
		"Error response from daemon: service prxy not found": "\nDid you mean 'proxy'?",
		"Error: no such service: db":                         "\nDid you mean 'blog_db' or 'shop_db'?",
		"no such task or service: wroker":                    "\nDid you mean 'shop_worker'?",
		"no service or task shop-db":                         "\nDid you mean 'shop_db'?",
		"no such service: prox\nno such service: worker":     "\nDid you mean 'proxy'?\nDid you mean 'shop_worker'?",
		"Nothing found in stack: shpo":                       "\nDid you mean 'shop'?",
		"stack blg has no releases: see 'shoal stack ls'":    "\nDid you mean 'blog'?",
		"Error response from daemon: quota shpo not found":   "\nDid you mean 'shop'?",
		"no such stack or service: sho":                      "\nDid you mean 'shop'?",
		"Error response from daemon: task prxy not found":    "\nDid you mean 'proxy'?",
		"task shop not found":                                "\nDid you mean 'shop_db' or 'shop_worker'?",
		"nothing found in stack: shop":                       "",
		"revision 9 of service proxy not found":              "",
		"no such service: x":                                 "",
		"no such service: elephant":                          "",
		"network prxy not found":                             "",
	} {
		if got := suggestions(message, services, stacks); got != want {
			t.Errorf("%q: got %q, want %q", message, got, want)
		}
	}
}
