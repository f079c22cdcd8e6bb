// SPDX-License-Identifier: Apache-2.0

// Serves govmomi's simulator of ESXi or vCenter on a loopback port, until standard input closes.
// It prints one line of JSON: its address, its certificate's fingerprint, and the files of a stopped and a running VM.
package main

import (
	"crypto/sha256"
	"crypto/tls"
	"encoding/hex"
	"encoding/json"
	"io"
	"log"
	"net/url"
	"os"
	"path"

	"github.com/vmware/govmomi/object"
	"github.com/vmware/govmomi/simulator"
	"github.com/vmware/govmomi/vim25/types"
)

func main() {
	model := simulator.ESX()
	if os.Args[1] == "vcenter" {
		model = simulator.VPX()
		model.Datacenter, model.Folder, model.Cluster = 2, 1, 0
	}
	model.Autostart = false
	if err := model.Create(); err != nil {
		log.Fatal(err)
	}
	defer model.Remove()
	model.Service.TLS = new(tls.Config)
	model.Service.Listen = &url.URL{Host: "127.0.0.1:0", User: url.UserPassword(os.Args[2], os.Args[3])}
	server := model.Service.NewServer()
	defer server.Close()

	sum := sha256.Sum256(server.Certificate().Raw)
	result := map[string]string{"host": server.URL.Host, "fingerprint": hex.EncodeToString(sum[:])}
	for _, entity := range simulator.Map.All("VirtualMachine") {
		vm := entity.(*simulator.VirtualMachine)
		switch vm.Name {
		case "ha-host_VM0", "DC1_H0_VM0":
			var vmx object.DatastorePath
			vmx.FromString(vm.Config.Files.VmPathName)
			store := simulator.Map.Get(vm.Datastore[0]).(*simulator.Datastore)
			result["stopped"], result["vmx"] = vm.Name, path.Join(store.Info.GetDatastoreInfo().Url, vmx.Path)
		default:
			vm.Runtime.PowerState = types.VirtualMachinePowerStatePoweredOn
			result["running"] = vm.Name
		}
	}
	if err := json.NewEncoder(os.Stdout).Encode(result); err != nil {
		log.Fatal(err)
	}
	_, _ = io.Copy(io.Discard, os.Stdin)
}
