package clienttest_test

import (
	"context"
	"errors"
	"testing"

	"github.com/waystation/waystation/client"
	"github.com/waystation/waystation/client/clienttest"
)

func TestAClientStaysInItsNamespace(t *testing.T) {
	relay := clienttest.New(t, clienttest.WithNamespaces("shop"))
	for _, name := range []string{"default", "shop"} {
		c := relay.Client(t, client.WithNamespace(name))
		if r, err := c.Publish(t.Context(), &client.Packet{RepoID: "r", PacketID: "id", Content: []byte(name)}); err != nil || r.Duplicate {
			t.Fatalf("%s: %+v, %v", name, r, err)
		}
		err := c.Work(t.Context(), "g", func(_ context.Context, d *client.Delivery) error {
			if string(d.Content) != c.Namespace() {
				t.Errorf("%s got the packet of %s", name, d.Content)
			}
			return nil
		}, client.WithMaxPackets(1), client.WithRepos("*"))
		if err != nil {
			t.Fatal(err)
		}
	}
	c := relay.Client(t, client.WithNamespace("shpo"))
	_, published := c.Publish(t.Context(), &client.Packet{RepoID: "r"})
	for _, err := range []error{published, c.Work(t.Context(), "g", func(context.Context, *client.Delivery) error { return nil })} {
		if e, ok := errors.AsType[*client.Error](err); !ok || e.Code != client.CodeNotFound || e.Field != "namespace" {
			t.Errorf("an unknown namespace: %v", err)
		}
	}
	if _, err := client.Dial(t.Context(), relay.Addr(), client.WithNamespace("Shop")); err == nil {
		t.Error("an invalid name is accepted")
	}
	if _, err := clienttest.Start(clienttest.WithNamespaces("Shop")); err == nil {
		t.Error("a relay starts with an invalid name")
	}
}
