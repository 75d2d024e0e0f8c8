// SPDX-License-Identifier: MIT

// Checks a history of requests with Porcupine, for regfast's system tests. Standard input has a JSON object with a list of
// requests for each cart. The program prints the carts that it cannot show to be linearizable.
package main

import (
	"encoding/json"
	"fmt"
	"log"
	"net/http"
	"os"
	"time"

	"github.com/anishathalye/porcupine"
)

type request struct {
	Method     string
	Text       string // the item of a POST, or the reply to a GET
	Begin, End int64
}

var cart = porcupine.Model{
	Init: func() any { return "" },
	Step: func(state, input, _ any) (bool, any) {
		switch r := input.(request); r.Method {
		case http.MethodPost:
			return true, state.(string) + r.Text + "\n"
		case http.MethodDelete:
			return true, ""
		default:
			return r.Text == state, state
		}
	},
}

func main() {
	var history map[string][]request
	if err := json.NewDecoder(os.Stdin).Decode(&history); err != nil {
		log.Fatal(err)
	}
	for key, requests := range history {
		var operations []porcupine.Operation
		for _, r := range requests {
			operations = append(operations, porcupine.Operation{Input: r, Call: r.Begin, Return: r.End})
		}
		if result := porcupine.CheckOperationsTimeout(cart, operations, time.Minute); result != porcupine.Ok {
			fmt.Println(key, result)
		}
	}
}
