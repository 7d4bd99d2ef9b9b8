package suggest

import (
	"errors"
	"testing"

	"github.com/shoal-cluster/shoal/cluster/api"
)

func TestSuggestions(t *testing.T) {
	services, stacks := []string{"blog_db", "lb", "proxy", "shop_db", "shop_worker"}, []string{"blog", "shop"}
	service := func(name string) error { return UnknownService(name, errors.New(name)) }
	stack := func(name string) error { return UnknownStack(name, errors.New(name)) }
	fromDocker := func(text string) error { return errors.New("Error response from daemon: " + text) }
	noReleases := api.WithReason(errors.New("blg"), api.Reason{Code: api.ReasonNoReleases, Name: "blg"})
	for err, want := range map[error]string{
		fromDocker("service prxy not found"):                "\nDid you mean 'proxy'?",
		service("db"):                                       "\nDid you mean 'blog_db' or 'shop_db'?",
		service("wroker"):                                   "\nDid you mean 'shop_worker'?",
		fromDocker("no service or task shop-db"):            "\nDid you mean 'shop_db'?",
		errors.Join(service("prox"), service("worker")):     "\nDid you mean 'proxy'?\nDid you mean 'shop_worker'?",
		stack("shpo"):                                       "\nDid you mean 'shop'?",
		noReleases:                                          "\nDid you mean 'blog'?",
		fromDocker("quota shpo not found"):                  "\nDid you mean 'shop'?",
		UnknownStackOrService("sho", errors.New("sho")):     "\nDid you mean 'shop'?",
		fromDocker("task prxy not found"):                   "\nDid you mean 'proxy'?",
		fromDocker("task shop not found"):                   "\nDid you mean 'shop_db' or 'shop_worker'?",
		stack("shop"):                                       "",
		fromDocker("revision 9 of service proxy not found"): "",
		service("x"):                                        "",
		service("elephant"):                                 "",
		fromDocker("network prxy not found"):                "",
	} {
		if got := suggestions(api.ReasonsOf(err), services, stacks); got != want {
			t.Errorf("%q: got %q, want %q", err, got, want)
		}
	}
}
