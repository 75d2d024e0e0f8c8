// SPDX-License-Identifier: MIT
package regfast.internal.net;

import static java.nio.charset.StandardCharsets.UTF_8;

import java.io.ByteArrayInputStream;
import java.io.IOException;
import java.security.GeneralSecurityException;
import java.security.KeyStore;
import java.security.cert.Certificate;
import java.security.cert.CertificateException;
import java.security.cert.CertificateFactory;
import java.util.regex.Pattern;
import javax.net.ssl.TrustManager;
import javax.net.ssl.TrustManagerFactory;
import regfast.internal.TextFile;

/** Reads a file of CA certificates, in PEM or DER format. */
final class CaFile {
    private static final byte DER_SEQUENCE = 0x30;
    private static final Pattern BEGIN = Pattern.compile("BEGIN CERTIFICATE-");
    private static final Pattern END = Pattern.compile("-----END .*-----");

    private CaFile() {}

    static TrustManager[] trustManagers(byte[] data) throws IOException {
        try {
            KeyStore store =
                    data.length > 0 && data[0] == DER_SEQUENCE
                            ? parse(data)
                            : parsePem(TextFile.textOf(data));
            TrustManagerFactory factory = TrustManagerFactory.getInstance("PKIX");
            factory.init(store);
            return factory.getTrustManagers();
        } catch (GeneralSecurityException e) {
            throw new IOException(
                    "expected certificates in PEM format; each must be complete, with BEGIN and END"
                            + " on lines of their own, without indentation",
                    e);
        }
    }

    /** The JDK silently skips a block whose first line is damaged, and an incomplete last one. */
    private static KeyStore parsePem(String file) throws GeneralSecurityException, IOException {
        // Files that were joined with cat keep their byte order marks.
        String text = file.replace(TextFile.BYTE_ORDER_MARK, "").replaceAll("(?m)^[ \\t]*#.*", "");
        KeyStore store = parse(text.getBytes(UTF_8));
        boolean isCut = !END.matcher(text).find(Math.max(text.lastIndexOf("-----BEGIN"), 0));
        if (isCut || store.size() < BEGIN.matcher(text).results().count()) {
            throw new CertificateException("a certificate is incomplete or misplaced");
        }
        return store;
    }

    private static KeyStore parse(byte[] data) throws GeneralSecurityException, IOException {
        KeyStore store = KeyStore.getInstance(KeyStore.getDefaultType());
        store.load(null, null);
        CertificateFactory parser = CertificateFactory.getInstance("X.509");
        for (Certificate ca : parser.generateCertificates(new ByteArrayInputStream(data))) {
            store.setCertificateEntry("ca-" + store.size(), ca);
        }
        if (store.size() == 0) {
            throw new CertificateException("no certificate");
        }
        return store;
    }
}
