// SPDX-License-Identifier: MIT

package regfast_test

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"os"
	"time"

	"regfast"
)

func Example() {
	ctx := context.Background()
	client, err := regfast.NewClient(registries, nil) // such as "10.0.0.1:9800,10.0.0.2:9800"
	if err != nil {
		log.Fatal(err)
	}
	defer client.Close()

	owner, err := client.Match(ctx, "web", "alice")
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println(owner.ID, owner.Addr)

	members, err := client.Members(ctx, "web")
	if err != nil {
		log.Fatal(err)
	}
	for _, m := range members {
		if m.InRing {
			fmt.Println(m.ID, m.Addr)
		}
	}
	// Output:
	// web-1 10.0.0.1:80
	// web-1 10.0.0.1:80
}

func ExampleWatch() {
	ctx := context.Background()
	client, err := regfast.NewClient(registries, nil)
	if err != nil {
		log.Fatal(err)
	}
	defer client.Close()

	watch, err := client.Watch("web")
	if err != nil {
		log.Fatal(err)
	}
	defer watch.Close()
	owner, err := watch.Match(ctx, "alice") // only the first lookup waits
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println(owner.ID, owner.Addr)
	// Output: web-1 10.0.0.1:80
}

func ExampleClient_Register() {
	ctx := context.Background()
	client, err := regfast.NewClient(registries, nil)
	if err != nil {
		log.Fatal(err)
	}
	defer client.Close()

	member, err := client.Register(regfast.Service{Group: "carts", ID: "carts-1", Addr: ":8080"})
	if err != nil {
		log.Fatal(err)
	}
	defer member.Shutdown(context.Background())
	if err := member.Wait(ctx); err != nil {
		log.Fatal(err)
	}
	fmt.Println("registered at", member.Addr())
	// Output: registered at 127.0.0.1:8080
}

func ExampleTracker() {
	client, err := regfast.NewClient(registries, nil)
	if err != nil {
		log.Fatal(err)
	}
	defer client.Close()
	watch, err := client.Watch("web")
	if err != nil {
		log.Fatal(err)
	}

	tracker := watch.Track("web-1")
	defer tracker.Close()
	moves, err := tracker.Next(context.Background())
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println("gained:", moves.IsGained("alice"), "lost:", moves.IsLost("alice"))
	// Output: gained: true lost: false
}

func ExampleMiddleware() {
	client, err := regfast.NewClient(registries, nil)
	if err != nil {
		log.Fatal(err)
	}
	defer client.Close()
	member, err := client.Register(regfast.Service{Group: "web", ID: "web-2", Addr: "10.0.0.2:80", StartUnhealthy: true})
	if err != nil {
		log.Fatal(err)
	}
	handler := http.NotFoundHandler()

	keyOf := func(r *http.Request) string { return r.Header.Get("X-Session") }
	server := &http.Server{Handler: regfast.Middleware(member, keyOf, handler)}

	request, reply := httptest.NewRequest("GET", "/cart", nil), httptest.NewRecorder()
	request.Header.Set("X-Session", "alice") // it belongs to web-1
	server.Handler.ServeHTTP(reply, request)
	fmt.Println(reply.Code)
	// Output: 421
}

func ExampleTransport() {
	ctx := context.Background()
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		fmt.Fprintln(w, "shop-1 serves", r.URL)
	}))
	defer server.Close()
	client, err := regfast.NewClient(registries, nil)
	if err != nil {
		log.Fatal(err)
	}
	defer client.Close()
	_, err = client.Register(regfast.Service{Group: "shop", ID: "shop-1", Addr: server.Listener.Addr().String()})
	if err != nil {
		log.Fatal(err)
	}
	watch, err := client.Watch("shop")
	if err != nil {
		log.Fatal(err)
	}
	for s := watch.Snapshot(); s == nil || len(s.Members) == 0; {
		if s, err = watch.Next(ctx, s); err != nil {
			log.Fatal(err)
		}
	}

	shop := &http.Client{Transport: &regfast.Transport{Watch: watch}}
	request, err := http.NewRequestWithContext(regfast.WithKey(ctx, "alice"), "GET", "http://shop/cart", nil)
	if err != nil {
		log.Fatal(err)
	}
	response, err := shop.Do(request)
	if err != nil {
		log.Fatal(err)
	}
	defer response.Body.Close()
	io.Copy(os.Stdout, response.Body)
	// Output: shop-1 serves /cart
}

func ExampleRegistration_Run() {
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	client, err := regfast.NewClient(registries, nil)
	if err != nil {
		log.Fatal(err)
	}
	defer client.Close()
	server := httptest.NewUnstartedServer(nil)
	defer server.Close()
	member, err := client.Register(regfast.Service{
		Group: "importers", ID: "importer-1", Addr: server.Listener.Addr().String(),
		Exclusive: &regfast.Exclusive{Secret: "the secret of all importers"},
	})
	if err != nil {
		log.Fatal(err)
	}
	server.Config.Handler = regfast.Middleware(member, func(*http.Request) string { return "" }, http.NotFoundHandler())
	server.Start()
	defer member.Shutdown(context.Background()) // This runs before the server is closed.
	tenant := "alice"
	importOrders := func(_ context.Context, tenant string) {
		fmt.Println("importing the orders of", tenant)
		cancel()
	}

	err = member.Run(ctx, tenant, func(ctx context.Context) {
		importOrders(ctx, tenant) // returns when ctx ends
	})

	fmt.Println(err)
	// Output:
	// importing the orders of alice
	// context canceled
}

func ExampleMap_expiry() {
	type room struct {
		Lines   []string
		Expires time.Time
	}
	encode := func(r room) ([]byte, error) { return json.Marshal(r) }
	decode := func(text []byte) (r room, err error) {
		err = json.Unmarshal(text, &r)
		return r, err
	}
	archive := func(_ context.Context, key string, r room) error {
		_, err := fmt.Println(key, r.Lines)
		return err
	}
	rooms := regfast.NewMap(encode, decode)
	rooms.Due = func(r room) time.Time { return r.Expires }
	rooms.OnDue = func(key string, r room) (room, error) {
		ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second)
		defer cancel()
		if err := archive(ctx, key, r); err != nil {
			return r, err // The room stays, and is tried again later.
		}
		return r, regfast.DeleteKey
	}
}

func ExampleMap_Remaining() {
	encode := func(topic string) ([]byte, error) { return []byte(topic), nil }
	decode := func(text []byte) (string, error) { return string(text), nil }
	save := func(key, topic string, inDoubt bool) { fmt.Println(key, topic, inDoubt) }
	rooms := regfast.NewMap(encode, decode)

	// Register a member with the map, serve requests, and call Shutdown.

	for entry, err := range rooms.Remaining() {
		if err != nil {
			log.Print(err) // The other values still follow.
			continue
		}
		save(entry.Key, entry.Value, entry.InDoubt)
	}
}
