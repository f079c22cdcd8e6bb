// SPDX-License-Identifier: Apache-2.0

// Runs csi-sanity against the node plugin. test_node_plugin.py prepares the plugin and a disk.
package sanity

import (
	"context"
	"flag"
	"net"
	"testing"

	"github.com/container-storage-interface/spec/lib/go/csi"
	"github.com/kubernetes-csi/csi-test/v5/pkg/sanity"
	"google.golang.org/grpc"
)

var (
	socket    = flag.String("socket", "", "the plugin's socket")
	directory = flag.String("directory", "", "a directory for mounts")
	volume    = flag.String("volume", "", "the serial number of the disk")
	bytes     = flag.Int64("bytes", 0, "the size of the disk")
)

// The checks of the Node service get their volumes from a Controller service, which the driver does not have.
type controller struct {
	csi.UnimplementedControllerServer
}

func (controller) CreateVolume(context.Context, *csi.CreateVolumeRequest) (*csi.CreateVolumeResponse, error) {
	return &csi.CreateVolumeResponse{Volume: &csi.Volume{VolumeId: *volume, CapacityBytes: *bytes,
		VolumeContext: map[string]string{"format": "true"}}}, nil
}

func (controller) DeleteVolume(context.Context, *csi.DeleteVolumeRequest) (*csi.DeleteVolumeResponse, error) {
	return &csi.DeleteVolumeResponse{}, nil
}

func TestSanity(t *testing.T) {
	listener, err := net.Listen("unix", *directory+"/controller.sock")
	if err != nil {
		t.Fatal(err)
	}
	server := grpc.NewServer()
	csi.RegisterControllerServer(server, controller{})
	go server.Serve(listener)
	defer server.Stop()

	config := sanity.NewTestConfig()
	config.Address, config.ControllerAddress = "unix://"+*socket, "unix://"+listener.Addr().String()
	if *volume == "" { // the checks of the Identity service use the controller's address
		config.ControllerAddress = config.Address
	}
	config.StagingPath, config.TargetPath = *directory+"/sanity-staging", *directory+"/sanity-target"
	config.TestVolumeSize, config.TestVolumeExpandSize = *bytes, *bytes
	sanity.Test(t, config)
}
