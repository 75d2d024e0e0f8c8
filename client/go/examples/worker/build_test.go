// SPDX-License-Identifier: MIT

package main

import "regfast/internal/registrytest"

// Leave this file out when you copy the example. Its test then starts the installed registry.
func init() { registrytest.UseBuild() }
