# The rules for logins and the audit trail that `kedge compliance assess` expects. See docs/guides/assessment.md.
# They replace the site's login policy and audit policy. Applying them certifies nothing.
kind: login-policy
name: default
require-totp: true
idle-timeout: 15m
password-length: 12
letters-and-digits: true
password-history: 4
change-first-password: true
lockout-attempts: 10
lockout-duration: 30m
inactivity-limit: 90d
---
kind: audit-policy
name: default
retention: 365d
size: 128MiB
