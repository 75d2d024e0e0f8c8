// SPDX-License-Identifier: MIT
package regfast.spring;

import java.net.Socket;
import java.security.GeneralSecurityException;
import java.security.KeyStore;
import java.security.cert.Certificate;
import java.security.cert.CertificateException;
import java.security.cert.X509Certificate;
import java.util.Collections;
import java.util.HashSet;
import java.util.Set;
import java.util.function.Supplier;
import javax.net.ssl.SSLContext;
import javax.net.ssl.SSLEngine;
import javax.net.ssl.TrustManager;
import javax.net.ssl.X509ExtendedTrustManager;
import org.springframework.boot.context.properties.bind.Binder;
import org.springframework.boot.ssl.SslBundle;
import org.springframework.boot.ssl.SslBundles;
import org.springframework.boot.web.server.Ssl;
import org.springframework.boot.web.server.WebServerSslBundle;
import org.springframework.core.env.Environment;
import org.springframework.util.StringUtils;

/** Derives the TLS settings for sending transfers from those of the application's own server. */
final class MemberTls implements Supplier<SSLContext> {
    private final Ssl properties;
    private final SslBundles bundles;
    private SslBundle bundle;
    private SSLContext context;

    MemberTls(Environment environment, SslBundles bundles) {
        this.properties = Binder.get(environment).bindOrCreate("server.ssl", Ssl.class);
        this.bundles = bundles;
    }

    @Override
    public synchronized SSLContext get() {
        if (context != null && !StringUtils.hasText(properties.getBundle())) {
            return context; // only a named bundle can be reloaded
        }
        SslBundle latest = WebServerSslBundle.get(properties, bundles);
        if (!latest.equals(bundle)) {
            context = newContext(latest);
            bundle = latest;
        }
        return context;
    }

    private static SSLContext newContext(SslBundle bundle) {
        try {
            SSLContext context = SSLContext.getInstance(bundle.getProtocol());
            context.init(
                    bundle.getManagers().getKeyManagers(),
                    new TrustManager[] {new Trust(bundle)},
                    null);
            return context;
        } catch (GeneralSecurityException e) {
            throw new IllegalStateException(
                    "Cannot use server.ssl for the handover; call Exclusive.Builder.tls", e);
        }
    }

    /**
     * Accepts this server's own certificate under any name, because its holder has the same private
     * key. Any other certificate gets the usual checks of its chain and its name.
     */
    private static final class Trust extends X509ExtendedTrustManager {
        private final Set<Certificate> own = new HashSet<>();
        private final X509ExtendedTrustManager usual;

        Trust(SslBundle bundle) throws GeneralSecurityException {
            usual = (X509ExtendedTrustManager) bundle.getManagers().getTrustManagers()[0];
            KeyStore keys = bundle.getStores().getKeyStore();
            if (keys == null) {
                return;
            }
            for (String alias : Collections.list(keys.aliases())) {
                if (keys.isKeyEntry(alias)) {
                    own.add(keys.getCertificate(alias));
                }
            }
        }

        @Override
        public void checkServerTrusted(X509Certificate[] chain, String type, Socket socket)
                throws CertificateException {
            if (!own.contains(chain[0])) {
                usual.checkServerTrusted(chain, type, socket);
            }
        }

        @Override
        public void checkServerTrusted(X509Certificate[] chain, String type, SSLEngine engine)
                throws CertificateException {
            usual.checkServerTrusted(chain, type, engine);
        }

        @Override
        public void checkServerTrusted(X509Certificate[] chain, String type)
                throws CertificateException {
            usual.checkServerTrusted(chain, type);
        }

        @Override
        public void checkClientTrusted(X509Certificate[] chain, String type, Socket socket)
                throws CertificateException {
            usual.checkClientTrusted(chain, type, socket);
        }

        @Override
        public void checkClientTrusted(X509Certificate[] chain, String type, SSLEngine engine)
                throws CertificateException {
            usual.checkClientTrusted(chain, type, engine);
        }

        @Override
        public void checkClientTrusted(X509Certificate[] chain, String type)
                throws CertificateException {
            usual.checkClientTrusted(chain, type);
        }

        @Override
        public X509Certificate[] getAcceptedIssuers() {
            return usual.getAcceptedIssuers();
        }
    }
}
