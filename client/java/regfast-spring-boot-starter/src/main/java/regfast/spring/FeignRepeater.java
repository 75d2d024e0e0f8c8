// SPDX-License-Identifier: MIT
package regfast.spring;

import feign.Capability;
import feign.Client;
import feign.Request;
import feign.RequestTemplate;
import feign.Response;
import java.net.URI;
import java.util.Collection;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.TreeMap;
import java.util.function.UnaryOperator;
import org.springframework.cloud.client.ServiceInstance;
import regfast.MemberName;

/**
 * Repeats the keyed requests of OpenFeign. This class is public only because Feign calls it by
 * reflection.
 */
public final class FeignRepeater implements Capability {
    private final Groups groups;

    FeignRepeater(Groups groups) {
        this.groups = groups;
    }

    @Override
    public Client enrich(Client client) {
        return (request, options) -> {
            Optional<KeyedRequest> keyed = keyed(request);
            if (keyed.isEmpty()) {
                return client.execute(request, options);
            }
            return keyed.get()
                    .send(
                            () -> client.execute(request, options),
                            response ->
                                    KeyedRequest.isRefusal(
                                            request.httpMethod().name(),
                                            response.status(),
                                            name -> first(response.headers(), name)),
                            Response::close);
        };
    }

    static Request withName(Request request, ServiceInstance instance) {
        if (!(instance instanceof MemberInstance member)) {
            return request;
        }
        Map<String, Collection<String>> headers = new TreeMap<>(String.CASE_INSENSITIVE_ORDER);
        headers.putAll(request.headers());
        headers.put(MemberName.HEADER, List.of(member.name()));
        return Request.create(
                request.httpMethod(),
                request.url(),
                headers,
                request.body(),
                request.charset(),
                request.requestTemplate());
    }

    private Optional<KeyedRequest> keyed(Request request) {
        UnaryOperator<String> header = name -> first(request.headers(), name);
        if (groups.key(header) == null) {
            return Optional.empty();
        }
        // A client with a fixed URL is not balanced. Its host is not the name of its target.
        String host = URI.create(request.url()).getHost();
        RequestTemplate template = request.requestTemplate();
        boolean isBalanced =
                template != null
                        && template.feignTarget() != null
                        && template.feignTarget().name().equals(host);
        return isBalanced ? groups.keyed(host, header) : Optional.empty();
    }

    private static String first(Map<String, Collection<String>> headers, String name) {
        return headers.entrySet().stream()
                .filter(header -> header.getKey().equalsIgnoreCase(name))
                .flatMap(header -> header.getValue().stream())
                .findFirst()
                .orElse(null);
    }
}
