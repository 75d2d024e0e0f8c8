# SPDX-License-Identifier: MIT
# ctest reads this file in a build without tests, where it would otherwise report success.
message(FATAL_ERROR "This build has no tests. Run tools/test, which builds them in build/release.")
