FROM python:3-slim
RUN pip install psycopg2-binary redis
