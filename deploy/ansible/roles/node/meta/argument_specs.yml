---
argument_specs:
  main:
    short_description: Installs Kedge and makes the machine a node of a cluster
    description:
      - The first machine of I(kedge_nodes) creates the cluster, unless another is already a member. The others join.
      - Existing nodes keep their membership. Requires root and Debian 12 or 13.
      - A newer package upgrades one machine of each cluster at a time, and the witness last. Before and after each,
        the role waits until all nodes are up and all replicas are in sync. It stops at the first failure.
        This requires the default strategy, C(linear).
    options:
      kedge_nodes:
        description:
          - All machines of the cluster by their names in the inventory, as C(groups.shop_12).
          - List all of them even with C(--limit); otherwise a machine could create a second cluster.
        type: list
        elements: str
        required: true
      kedge_deb:
        description: The package, a file on the controller. A newer one upgrades the node.
        type: str
        default: ""
      kedge_repository:
        description: The URL of the APT repository for this Debian release, which is the directory with C(kedge.gpg).
        type: str
        default: ""
      kedge_backports:
        description: A mirror of Debian, for the few backports that Debian 12 needs. Empty where apt has them already.
        type: str
        default: http://deb.debian.org/debian
      kedge_cluster:
        description: The name of a new cluster.
        type: str
        default: kedge
      kedge_options:
        description: For C(kedge init) or C(kedge join) on this machine, as C([--listen, "10.0.0.3:7443"]).
        type: list
        elements: str
        default: []
      kedge_witness:
        description: The name in the inventory of the machine that becomes the witness. It may be in I(kedge_nodes).
        type: str
        default: ""
      kedge_witness_deb:
        description: The package C(kedge-witness), a file on the controller. If omitted, it comes from the repository.
        type: str
        default: ""
      kedge_witness_address:
        description: The C(HOST:PORT) at which the nodes reach the witness, if the witness cannot connect to them.
        type: str
        default: ""
      kedge_upgrade:
        description: Upgrade to the newest package in I(kedge_repository).
        type: bool
        default: false
      kedge_upgrade_timeout:
        description: How many seconds an upgrade waits for the cluster before and after each machine. With 0, it does not check.
        type: int
        default: 600
