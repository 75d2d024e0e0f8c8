// SPDX-License-Identifier: MIT
package regfast.internal.exclusive;

import static java.nio.charset.StandardCharsets.ISO_8859_1;

import java.io.BufferedInputStream;
import java.io.BufferedOutputStream;
import java.io.EOFException;
import java.io.IOException;
import java.io.InputStream;
import java.io.OutputStream;
import java.net.InetSocketAddress;
import java.net.Socket;
import java.net.UnknownHostException;
import java.nio.channels.SocketChannel;
import java.util.List;
import java.util.Locale;
import java.util.function.Supplier;
import javax.net.ssl.SNIHostName;
import javax.net.ssl.SSLContext;
import javax.net.ssl.SSLParameters;
import javax.net.ssl.SSLSocket;
import regfast.Exclusive;
import regfast.internal.HostPort;
import regfast.internal.exclusive.rules.Reply;

/**
 * Sends each message as one HTTP/1.1 request on a new connection. The JDK's clients do not fit:
 * HttpClient has no output stream for a body, and HttpURLConnection ignores interrupts.
 */
public final class HttpSender implements Exclusive.Sender {
    public static final String PATH = "/.regfast/handover";

    private static final int MAX_LINES = 200;
    private static final int MAX_LINE_SIZE = 16384;

    /** Lets an offer go out in one write, which an early refusal cannot fail. */
    private static final int BUFFER_SIZE = 64 << 10;

    private final Supplier<SSLContext> tls;
    private final String contextPath;

    /** Creates a sender, which uses plaintext if tls is null. */
    public HttpSender(Supplier<SSLContext> tls, String contextPath) {
        this.tls = tls;
        this.contextPath = contextPath;
    }

    /** Returns a sender that takes these values for the settings that this one lacks. */
    public HttpSender withDefaults(Supplier<SSLContext> defaultTls, String defaultPath) {
        return new HttpSender(
                tls == null ? defaultTls : tls, contextPath.isEmpty() ? defaultPath : contextPath);
    }

    @Override
    public String send(String group, String address, Exclusive.Message message) throws IOException {
        HostPort peer =
                HostPort.parse(address).orElseThrow(() -> new UnknownHostException(address));
        // Unlike a plain socket, a channel uses no proxy, and an interrupt ends its reads and
        // writes.
        try (SocketChannel channel = SocketChannel.open()) {
            Socket socket = channel.socket();
            socket.setTcpNoDelay(true);
            socket.connect(new InetSocketAddress(peer.host(), peer.port()));
            if (tls != null) {
                socket = secure(socket, group, peer);
            }
            OutputStream out = new BufferedOutputStream(socket.getOutputStream(), BUFFER_SIZE);
            write(out, "POST " + contextPath + PATH + " HTTP/1.1\r\nHost: " + address + "\r\n");
            write(out, "Content-Type: application/octet-stream\r\n");
            write(out, "Transfer-Encoding: chunked\r\nConnection: close\r\n\r\n");
            message.writeTo(new Chunks(out));
            write(out, "0\r\n\r\n");
            out.flush();
            return readReply(new BufferedInputStream(socket.getInputStream())).word();
        }
    }

    /** The JDK accepts a certificate for the server name, or else for the peer's host. */
    private Socket secure(Socket plain, String group, HostPort peer) throws IOException {
        SSLSocket socket =
                (SSLSocket)
                        tls.get()
                                .getSocketFactory()
                                .createSocket(plain, peer.host(), peer.port(), true);
        SSLParameters parameters = socket.getSSLParameters();
        parameters.setEndpointIdentificationAlgorithm("HTTPS");
        try {
            parameters.setServerNames(List.of(new SNIHostName(group)));
        } catch (IllegalArgumentException notAHostName) {
            parameters.setServerNames(List.of());
        }
        socket.setSSLParameters(parameters);
        return socket;
    }

    /** Checks the word too, because a server without the handover may answer 200 to anything. */
    static Reply readReply(InputStream in) throws IOException {
        String status = readLine(in);
        boolean isChunked = readHeaders(in);
        for (Reply reply : Reply.values()) {
            if (!status.matches("HTTP/1\\.[01] " + reply.httpStatus() + "( .*)?")) {
                continue;
            }
            if (isChunked) {
                // The size of the first chunk precedes the word.
                readLine(in);
            }
            String word = new String(in.readNBytes(reply.word().length()), ISO_8859_1);
            if (word.equals(reply.word())) {
                return reply;
            }
        }
        String shown = status.substring(0, Math.min(status.length(), 40)).replaceAll("[^ -~]", "?");
        throw new IOException("the response '" + shown + "' is no reply to a transfer");
    }

    /** Reads the headers of a response, and returns whether its body is chunked. */
    private static boolean readHeaders(InputStream in) throws IOException {
        boolean isChunked = false;
        for (int count = 0; count <= MAX_LINES; count++) {
            String line = readLine(in);
            if (line.isEmpty()) {
                return isChunked;
            }
            isChunked |= line.toLowerCase(Locale.ROOT).matches("transfer-encoding:\\s*chunked\\s*");
        }
        throw new IOException("the response has more than " + MAX_LINES + " headers");
    }

    private static String readLine(InputStream in) throws IOException {
        StringBuilder line = new StringBuilder();
        for (int next = in.read(); next != '\n'; next = in.read()) {
            if (next < 0 || line.length() == MAX_LINE_SIZE) {
                throw new EOFException("the response is incomplete, or is not HTTP");
            }
            line.append((char) next);
        }
        return line.toString().stripTrailing();
    }

    private static void write(OutputStream out, String text) throws IOException {
        out.write(text.getBytes(ISO_8859_1));
    }

    private static final class Chunks extends OutputStream {
        private final OutputStream out;

        Chunks(OutputStream out) {
            this.out = out;
        }

        @Override
        public void flush() throws IOException {
            out.flush();
        }

        @Override
        public void write(int value) throws IOException {
            write(new byte[] {(byte) value});
        }

        @Override
        public void write(byte[] bytes, int offset, int length) throws IOException {
            if (length > 0) {
                HttpSender.write(out, Integer.toHexString(length) + "\r\n");
                out.write(bytes, offset, length);
                HttpSender.write(out, "\r\n");
            }
        }
    }
}
