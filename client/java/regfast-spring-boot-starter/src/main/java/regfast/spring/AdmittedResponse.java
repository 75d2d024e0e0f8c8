// SPDX-License-Identifier: MIT
package regfast.spring;

import jakarta.servlet.http.HttpServletResponse;
import jakarta.servlet.http.HttpServletResponseWrapper;
import regfast.http.OwnershipGuard;

/** Never looks like a refusal, even if the handler relays one from another service. */
class AdmittedResponse extends HttpServletResponseWrapper {
    AdmittedResponse(HttpServletResponse response) {
        super(response);
    }

    private static boolean isAllowed(String name) {
        return !OwnershipGuard.MISDIRECTED_HEADER.equalsIgnoreCase(name);
    }

    @Override
    public void setHeader(String name, String value) {
        if (isAllowed(name)) {
            super.setHeader(name, value);
        }
    }

    @Override
    public void addHeader(String name, String value) {
        if (isAllowed(name)) {
            super.addHeader(name, value);
        }
    }

    @Override
    public void setIntHeader(String name, int value) {
        if (isAllowed(name)) {
            super.setIntHeader(name, value);
        }
    }

    @Override
    public void addIntHeader(String name, int value) {
        if (isAllowed(name)) {
            super.addIntHeader(name, value);
        }
    }
}
