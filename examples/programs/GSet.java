// A grow-only set for Maelstrom's `g-set` workload, without a JSON library. Nodes periodically send each other all their elements.

import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.util.ArrayList;
import java.util.List;
import java.util.TreeSet;
import java.util.regex.Matcher;
import java.util.regex.Pattern;

class GSet {
    static final TreeSet<Long> elements = new TreeSet<>();
    static String node;
    static final List<String> others = new ArrayList<>();

    static String field(String line, String name) {
        Matcher found = Pattern.compile("\"" + name + "\":(\"[^\"]*\"|\\[[^\\]]*\\]|-?[0-9]+)").matcher(line);
        return found.find() ? found.group(1) : "";
    }

    static synchronized void send(String dest, String body) {
        System.out.println("{\"src\":" + node + ",\"dest\":" + dest + ",\"body\":{" + body + "}}");
    }

    static synchronized String list() {
        return elements.toString();
    }

    static synchronized void add(String numbers) {
        Matcher number = Pattern.compile("-?[0-9]+").matcher(numbers);
        while (number.find()) elements.add(Long.parseLong(number.group()));
    }

    public static void main(String[] arguments) throws Exception {
        Thread spreading = new Thread(() -> {
            while (true) {
                try {
                    Thread.sleep(300);
                } catch (InterruptedException end) {
                    return;
                }
                for (String other : others) send(other, "\"type\":\"merge\",\"elements\":" + list());
            }
        });
        BufferedReader input = new BufferedReader(new InputStreamReader(System.in));
        for (String line; (line = input.readLine()) != null; ) {
            String type = field(line, "type"), answer = "";
            switch (type) {
                case "\"init\"":
                    node = field(line, "node_id");
                    Matcher name = Pattern.compile("\"[^\"]+\"").matcher(field(line, "node_ids"));
                    while (name.find()) if (!name.group().equals(node)) others.add(name.group());
                    spreading.start();
                    break;
                case "\"add\"":
                    add(field(line, "element"));
                    break;
                case "\"read\"":
                    answer = ",\"value\":" + list();
                    break;
                case "\"merge\"":
                    add(field(line, "elements"));
                    continue;
            }
            String kind = type.substring(1, type.length() - 1);
            send(field(line, "src"), "\"type\":\"" + kind + "_ok\",\"in_reply_to\":" + field(line, "msg_id") + answer);
        }
        System.exit(0);
    }
}
