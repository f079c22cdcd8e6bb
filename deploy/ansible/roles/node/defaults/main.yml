---
kedge_deb: ""
kedge_repository: ""
kedge_backports: http://deb.debian.org/debian
kedge_cluster: kedge
kedge_options: []
kedge_witness: ""
kedge_witness_deb: ""
kedge_witness_address: ""
kedge_upgrade: false
kedge_upgrade_timeout: 600
