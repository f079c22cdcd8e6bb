// SPDX-License-Identifier: Apache-2.0

// Command kedge-kubernetes gives a Kubernetes cluster in Kedge's VMs persistent volumes and load balancers.
// See docs/internals/kubernetes.md for its design.
package main

import (
	"flag"
	"fmt"
	"log"
	"os"
)

const (
	domain     = "kedge.invalid"
	driverName = "csi." + domain
	mib        = 1 << 20

	// The keys through which the controller instructs the node plugin.
	attributeFormat = "format" // "true" permits formatting the volume while it is blank
	contextSerial   = "serial"
)

var version = "unknown" // set by build.sh

const usage = `usage: kedge-kubernetes controller [OPTION...]   anywhere in the cluster
       kedge-kubernetes node [OPTION...]         beside each kubelet
       kedge-kubernetes --version
`

func parse(flags *flag.FlagSet, args []string) {
	_ = flags.Parse(args) // exits on an error
	if flags.NArg() > 0 {
		fmt.Fprintf(os.Stderr, "kedge-kubernetes: unexpected argument '%s' (see --help)\n", flags.Arg(0))
		os.Exit(2)
	}
}

func main() {
	log.SetFlags(0)
	var err error
	switch args := append(os.Args[1:], ""); args[0] {
	case "controller":
		err = runController(os.Args[2:])
	case "node":
		err = runPlugin(os.Args[2:])
	case "--version":
		fmt.Println("kedge-kubernetes", version)
	case "-h", "--help":
		fmt.Print(usage)
	default:
		fmt.Fprint(os.Stderr, usage)
		os.Exit(2)
	}
	if err != nil {
		log.Fatal("kedge-kubernetes: ", err)
	}
}
